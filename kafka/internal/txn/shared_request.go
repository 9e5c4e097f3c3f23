package txn

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// A sharedRequest is a request that must succeed once. One caller sends it, and concurrent callers wait for that result.
type sharedRequest struct {
	mu      ctxutil.Mutex // held by the caller that sends
	done    bool
	lastErr atomic.Pointer[error] // for the waiting callers whose contexts end
}

func newSharedRequest() *sharedRequest { return &sharedRequest{mu: make(ctxutil.Mutex, 1)} }

// do calls send with backoff until it succeeds or reports a permanent error. After a failure, the next caller sends.
func (r *sharedRequest) do(ctx context.Context, send func() (retry bool, err error)) error {
	if err := r.mu.Lock(ctx); err != nil {
		if lastErr := r.lastErr.Load(); lastErr != nil {
			return errors.Join(err, *lastErr)
		}
		return err
	}
	defer r.mu.Unlock()
	backoff := txnclient.Backoff()
	for !r.done {
		retry, err := send()
		if err == nil {
			r.done = true
			break
		}
		if ctx.Err() == nil { // Otherwise err may describe only this caller's context.
			r.lastErr.Store(&err)
		}
		if !retry || backoff.Wait(ctx) != nil {
			return errors.Join(context.Cause(ctx), err)
		}
	}
	r.lastErr.Store(nil)
	return nil
}
