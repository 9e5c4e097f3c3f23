package kclient

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/ownership"
)

// MinStartTimeout is the least timeout of a request that checks the cluster or creates a topic. A short TTL also shortens
// RequestTimeout, and the check must still reach the brokers to report that the TTL is too short.
const MinStartTimeout = 2 * time.Second

// refusalPatience is how long a start repeats a login or certificate that no broker has accepted yet. Amazon MSK limits the rate of
// new connections with the error of a wrong password.
const refusalPatience = 3 * time.Second

// Outlast repeats a step of a start while it gets no answer, for at most patience after the first failure. It calls waiting before each repetition. opts
// must come from [ShareBrokers].
func Outlast(ctx context.Context, patience time.Duration, opts []kgo.Opt, waiting func(error), step func() error) error {
	began := time.Now()
	var failures Failures
	backoff := retry.Backoff{Min: 100 * time.Millisecond, Max: 500 * time.Millisecond}
	keepWaiting := func(err error) bool {
		if !IsUnanswered(err) || errors.Is(err, ownership.ErrInvalid) || ctx.Err() != nil {
			return false
		}
		if failures.Since(time.Now()) >= patience || time.Since(began) >= refusalPatience && isAlwaysRefused(err, opts) {
			return false
		}
		waiting(fmt.Errorf("waiting for the brokers: %w", Explain(err, opts)))
		return true
	}
	return retry.While(ctx, backoff, keepWaiting, step)
}

// APIVersionsRequest has the fields that brokers require.
func APIVersionsRequest() *kmsg.ApiVersionsRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName = "kgo"
	req.ClientSoftwareVersion = "1"
	return req
}

func isAlwaysRefused(err error, opts []kgo.Opt) bool {
	return (isLoginAnswer(err) || IsRefused(err, opts)) && !clusterIn(opts).accepted.Load()
}
