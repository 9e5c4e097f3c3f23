package kclient

import (
	"context"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/retry"
)

// OutageOptions returns the options of a client that must survive a broker outage. kgo treats a refused connection, a
// failed DNS lookup, an immediate EOF or a rejected login or certificate as misconfiguration and joins its group again.
// The startup check has already connected with the same options, so these options make kgo retry.
func OutageOptions(timeout time.Duration, users []kgo.Opt) ([]kgo.Opt, error) {
	probe, err := New(timeout, users)
	if err != nil {
		return nil, err
	}
	defer probe.Close()
	dial := probe.OptValue(kgo.Dialer).(dialFunc)
	opts := []kgo.Opt{
		kgo.AlwaysRetryEOF(),
		kgo.RetryBackoffFn(func(int) time.Duration { return retry.Jitter(250 * time.Millisecond) }),
		kgo.DialTLSConfig(nil), // dial includes TLS.
		kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, &net.OpError{Op: "dial", Err: temporaryError{err}}
			}
			return &retriedConn{Conn: conn}, nil
		}),
	}
	// With kgo's default, the group would notice added partitions after five minutes.
	if probe.OptValue(kgo.MetadataMaxAge) == 5*time.Minute {
		opts = append(opts, kgo.MetadataMaxAge(max(10*time.Second, probe.OptValue(kgo.MetadataMinAge).(time.Duration))))
	}
	return opts, nil
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// temporaryError makes kgo retry an error. It has no Unwrap, because kgo would classify the cause.
type temporaryError struct{ error }

func (temporaryError) Temporary() bool { return true }
