package s3fence

import (
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// A commit replaces the Writer's last head, its base. After a failure, the stored head shows what happened:
//
//  1. If it is the commit, or a takeover has replaced the commit, the commit was applied. That can be so after a 412 or
//     429 too, which answers a request that a proxy has repeated.
//  2. If it is still the base, a request of the commit can yet arrive. So the Writer sends the commit again. Once the call
//     has returned, it cancels the commit instead, with a copy of the base that has a new id.
//  3. If it is that copy, or a takeover has replaced the base or the copy, the commit can never be applied.
//  4. Any other head decides nothing. It was restored, or more takeovers have followed than a head remembers.

// commit is one write. It is also the error of an Unknown verdict.
type commit struct {
	w         *Writer
	head      head
	operation string
	published []string // The uploads that it publishes.
	cause     error    // The first failure that left the outcome unknown.

	// These are guarded by the Writer's lock.
	cancel  head // The copy of rule 2, once it has been sent.
	inDoubt bool // A request may have been applied without an answer that says so.
	settled bool
	verdict fence.Verdict
	err     error
}

func (c *commit) Error() string { return fmt.Sprintf("%v: %v", ownership.ErrUnknown, c.cause) }

func (c *commit) Unwrap() error { return ownership.ErrUnknown }

// send repeats a new commit until its outcome is known or ctx ends. The caller holds the lock.
func (w *Writer) send(ctx context.Context, c *commit) (fence.Verdict, error) {
	w.pending = c
	err := c.drive(ctx, c.head)
	if !c.settled && c.cause == nil {
		w.pending = nil
		return fence.NotApplied, err
	}
	return c.result(err)
}

// settlePending cancels the pending commit, unless it was applied. The caller holds the lock.
func (w *Writer) settlePending(ctx context.Context) error {
	c := w.pending
	if c == nil {
		return nil
	}
	if c.cancel.Commit == "" {
		c.cancel = w.stored.Load().successor()
	}
	return c.drive(ctx, c.cancel)
}

// Settle resolves an Unknown verdict of this Writer. Pass the error that came with it. A write that has not been applied
// yet is cancelled. Settle works after the tenure has ended, until 64 later takeovers. The next write settles it too.
func (w *Writer) Settle(ctx context.Context, unknown error) (fence.Verdict, error) {
	c, ok := errors.AsType[*commit](unknown)
	if !ok || c.w != w {
		return fence.Unknown, ownership.Invalid("the error", fmt.Sprintf("%.80q", fmt.Sprint(unknown)), "must come with an Unknown verdict of this Writer", "call Settle only after Unknown")
	}
	if err := w.checkCall(ctx); err != nil {
		return fence.Unknown, errors.Join(c, err)
	}
	if err := w.lock(ctx); err != nil {
		return fence.Unknown, writeguard.Settled(unknown, fence.Unknown, errors.Join(c, err))
	}
	defer w.unlock()
	var err error
	if w.pending == c {
		err = w.settlePending(ctx)
	}
	verdict, err := c.result(err)
	writeguard.ReportSettled(ctx, err)
	return verdict, writeguard.Settled(unknown, verdict, err)
}

// result takes the error that stopped drive.
func (c *commit) result(stopped error) (fence.Verdict, error) {
	if c.settled {
		return c.verdict, c.err
	}
	return fence.Unknown, fmt.Errorf("%w; call Settle to resolve it: %w", c, stopped)
}

// drive puts the commit or its cancellation until the commit is settled. The caller holds the lock.
func (c *commit) drive(ctx context.Context, next head) error {
	w := c.w
	body := next.encode()
	for r := w.newRetrier(ctx); ; {
		res := w.f.put(ctx, w.folder.head(), w.stored.Load().etag, body)
		if res.err == nil {
			c.judge(storedHead{next, res.version})
			return nil
		}
		c.noteFailure(res)
		if !isRefused(res.err) && !isThrottled(res.err) {
			if err := r.wait(res.err); err != nil {
				return c.readLast(ctx, err)
			}
			continue
		}
		r.note(res.err)
		current, err := r.readHead(w.f.store, w.folder)
		if err != nil {
			c.noteCause(res.err) // Rule 1 may apply.
			return err
		}
		if c.judge(current); c.settled {
			return nil
		}
		w.stored.Store(&current) // A copy of the head onto itself can change its ETag.
		if err := r.pause(res.err); err != nil {
			return err
		}
	}
}

// readLast looks for the outcome once, after a put has failed permanently. It returns that error unless it finds one.
func (c *commit) readLast(ctx context.Context, failure error) error {
	if c.cause == nil || ctx.Err() != nil {
		return failure
	}
	current, err := c.w.f.getHead(ctx, c.w.folder)
	if err != nil {
		return failure
	}
	if c.judge(current); !c.settled {
		return failure
	}
	return nil
}

func (c *commit) noteFailure(res putResult) {
	if res.unknown && !c.inDoubt {
		c.noteCause(res.err)
		c.inDoubt = true
		c.w.reportUnknown(fence.OpWrite, res.err, ownership.Unknown)
	}
}

// noteCause makes the verdict Unknown until the commit is settled.
func (c *commit) noteCause(err error) {
	if c.cause == nil {
		c.cause = err
	}
}

// judge applies the rules above to a stored head.
func (c *commit) judge(current storedHead) {
	w := c.w
	base := w.stored.Load()
	cancelled := c.cancel.Commit != "" && current.follows(c.cancel.Commit)
	switch {
	case current.Commit == base.Commit:
	case current.follows(c.head.Commit):
		w.uploads.forget(c.published)
		w.advance(c.head, current)
		c.settle(fence.Accepted, nil)
	case cancelled && current.Commit == c.cancel.Commit:
		w.advance(c.cancel, current)
		c.settle(fence.NotApplied, fmt.Errorf("the write was cancelled after this failure: %v", c.cause))
	case cancelled || current.follows(base.Commit) || !c.inDoubt:
		w.replacedBy = &current
		c.settle(w.refusal(c.operation, true))
	default:
		w.replacedBy = &current
		c.settle(fence.Unknown, fmt.Errorf("%w; the head no longer shows whether it was applied", c))
	}
}

// advance notes that one of this Writer's heads was stored, and whether it still is.
func (w *Writer) advance(own head, current storedHead) {
	w.stored.Store(&storedHead{own, current.version})
	if current.Commit != own.Commit {
		w.replacedBy = &current
	}
}

func (c *commit) settle(verdict fence.Verdict, err error) {
	c.w.pending = nil
	c.settled = true
	c.verdict = verdict
	c.err = err
	switch {
	case !c.inDoubt || verdict == fence.Unknown:
	case verdict == fence.Accepted:
		c.w.reportUnknown(fence.OpWrite, nil, ownership.Applied)
	default:
		c.w.reportUnknown(fence.OpWrite, nil, ownership.NotApplied)
	}
}
