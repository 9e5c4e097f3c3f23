package lease

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/ownership"
)

// Watch implements [ownership.Ownership]. It detects changes by polling with plain reads, and yields the result of
// [Ownership.Holder].
func (o *Ownership) Watch(ctx context.Context, resource string) iter.Seq2[ownership.Holder, error] {
	return func(yield func(ownership.Holder, error) bool) {
		if err := ownership.CheckResource(resource); err != nil {
			yield(ownership.Holder{}, fmt.Errorf("watching: %w", err))
			return
		}
		if ctx == nil || o == nil || o.store == nil {
			_, _, err := o.enter(ctx)
			yield(ownership.Holder{}, fmt.Errorf("watching %s: %w", resource, err))
			return
		}
		w := watcher{waiter: o.newWaiter(resource)}
		w.failed = make(chan error, 1)
		defer w.close()
		for first := true; ; first = false {
			changed, err := w.next(ctx, first)
			switch {
			case ctx.Err() != nil && !errors.Is(err, ownership.ErrClosed):
				return
			case err != nil:
				w.readFailed()
				final := errors.Is(err, ownership.ErrClosed) || errors.Is(err, ownership.ErrInvalid)
				if !yield(ownership.Holder{}, fmt.Errorf("watching %s: %w", resource, err)) || final {
					return
				}
			case changed && !yield(w.holder, nil):
				return
			}
		}
	}
}

// watcher is the state of one Watch.
type watcher struct {
	*waiter
	known  bool // row and holder have been read
	row    Grant
	holder ownership.Holder
}

// next polls once and reports whether w.holder changed. Only next counts as an API call, so a slow consumer of the watch
// does not delay Close.
func (w *watcher) next(ctx context.Context, first bool) (changed bool, err error) {
	ctx, leave, err := w.o.enter(ctx)
	if err != nil {
		return false, err
	}
	defer leave()
	if !first {
		limit := ownership.MaxTTL
		if w.holder.Revoked { // nothing is written when its lease ends
			limit = w.o.cfg.PollEvery
		}
		alive, err := w.wait(ctx, limit)
		if err != nil {
			return false, err
		}
		expired := w.holder.Revoked && !time.Now().Before(w.holder.RevokedUntil)
		if w.known && !expired && alive == hasLiveSession(w.holder) { // the session's state is as last read
			if row, err := w.o.peek(ctx, w.row); err != nil || row.Attempt == w.row.Attempt {
				return false, ctxutil.CauseOr(ctx, err)
			}
		}
	}
	row, _, h, err := w.o.holder(ctx, w.resource)
	if err != nil {
		return false, ctxutil.CauseOr(ctx, err)
	}
	w.follow(row.Session, hasLiveSession(h))
	changed = !w.known || h.Owner != w.holder.Owner || h.Token != w.holder.Token || h.Revoked != w.holder.Revoked
	w.known, w.row, w.holder = true, row, h
	return changed, nil
}

func hasLiveSession(h ownership.Holder) bool { return !h.Vacant() && !h.Revoked }
