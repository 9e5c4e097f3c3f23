package checkpoint

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// Caller describes one call of a Writer.
type Caller struct {
	Tenure *ownership.Tenure
	Hooks  ownership.Hooks
	Stall  time.Duration
	Began  time.Time
	Server *storewatch.Server
}

// writeError marks an error that the Writer has already retried and classified.
type writeError struct{ error }

func (e writeError) Unwrap() error { return e.error }

// quietPeriod keeps the errors of a healthy cluster, as for a new topic or leader, from the hooks.
const quietPeriod = 5 * time.Second

// retry repeats an attempt during an outage, until ctx ends. An operator can repair any other failure of the topic.
func (c Caller) retry(ctx context.Context, attempt func() error) error {
	backoff := txnclient.Backoff()
	var retries hookutil.Retries
	for try := 1; ; try++ {
		err := attempt()
		refused := errors.Is(err, ownership.ErrInvalid) && !mayBeDeleted(err) || txnclient.Classify(err) != txnclient.Transient
		switch {
		case err == nil:
			retries.Succeeded(c.Hooks)
			c.Server.Answered()
			return nil
		case errors.As(err, &writeError{}):
			return err
		case ctx.Err() != nil:
			return ctxutil.WithCause(ctx, err)
		case refused:
			return ownership.Recoverable(err)
		case errors.Is(err, errChanged), time.Since(c.Began) >= quietPeriod:
			retries.Failed(c.Hooks, c.trouble(ownership.TroubleOutage, try, err))
		}
		c.Server.Failed(time.Now(), err)
		storewatch.MonitorOf(ctx).Check(c.Server, c.Began)
		if backoff.Wait(ctx) != nil {
			return ctxutil.WithCause(ctx, err)
		}
	}
}

func (c Caller) trouble(kind ownership.TroubleKind, attempt int, err error) ownership.TroubleEvent {
	return ownership.TroubleEvent{Kind: kind, Resource: c.Tenure.Resource(), Owner: c.Tenure.Owner(), Attempt: attempt, Waited: time.Since(c.Began), Err: err}
}

// reportProgress resets the tenure's watchdog while healthy returns true. Another owner would have to wait just as long. A short
// wait does not count, or work that restarts after each failure would never stall.
func (c Caller) reportProgress(healthy func() bool) (stop func()) {
	if c.Stall == 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var reporting sync.WaitGroup
	reporting.Go(func() {
		for retry.Sleep(ctx, c.Stall/4) == nil {
			if healthy() {
				c.Tenure.Progress()
			}
		}
	})
	return func() {
		cancel()
		reporting.Wait()
	}
}
