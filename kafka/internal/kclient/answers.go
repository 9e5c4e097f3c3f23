package kclient

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Only a broker's answer or the deadline ends a tenure. So this file lists the answers, and takes every other error of a client for
// an outage. A list of outages could never be complete: dialers and SASL mechanisms return errors of their own, and each release of
// kgo passes other errors on.

// IsOutage reports whether an error of a client leaves the caller's membership, position and tenures as they were.
func IsOutage(err error) bool { return IsUnanswered(err) || kerr.IsRetriable(err) }

// IsUnanswered reports whether err is no answer to the request. A refused login is none, because the request was never sent.
func IsUnanswered(err error) bool {
	_, hasCode := errors.AsType[*kerr.Error](err)
	_, truncated := errors.AsType[*kgo.ErrDataLoss](err)
	return isLoginAnswer(err) || err != nil && !hasCode && !truncated
}

func isLoginAnswer(err error) bool {
	return errors.Is(err, kerr.SaslAuthenticationFailed) || errors.Is(err, kerr.IllegalSaslState) || errors.Is(err, kerr.UnsupportedSaslMechanism)
}

// FetchFailure returns the error of a polled partition, unless it is an outage. A batch that kgo cannot decode is an answer too. Its
// error has no type, but only a broker's response has a high watermark.
func FetchFailure(p kgo.FetchPartition) error {
	undecodable := p.HighWatermark > 0 && IsUnanswered(p.Err)
	if IsOutage(p.Err) && !undecodable {
		return nil
	}
	return p.Err
}
