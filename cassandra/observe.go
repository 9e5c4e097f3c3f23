package cassandra

import (
	"context"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// A fence that only observes installs tokens and sends every write as one that
// enforces does. But what that one would refuse is reported, and then sent again
// under whatever token is installed. So such a writer follows the partition's
// fence instead of breaking on it: under is the token that its batches go under.

// judgement is a verdict with its error.
type judgement struct {
	verdict fence.Verdict
	err     error
}

// letThrough is what a fence that observes does in place of refusing a group that
// was not applied: it notes the refusal, and puts the calls back to be sent again.
// A fence that enforces does nothing.
func (w *Writer) letThrough(ctx context.Context, p *pending, v fence.Verdict, why error, now cells) bool {
	if !w.f.cfg.Observe {
		return false
	}
	w.would(p.calls, v, why)
	w.follow(ctx, now)
	w.requeue(p.calls, 0)
	return true
}

// follow makes what is installed the writer's own; where nothing is, or less than
// the writer's token, it takes over again.
func (w *Writer) follow(ctx context.Context, now cells) {
	if now.fence == nil || now.seq == nil || now.token() < w.stamp.Token {
		if _, err := w.takeOver(ctx); err != nil {
			w.trouble(err) // the next batch is refused, and leads here again
		}
		return
	}
	w.under, w.seq = now.token(), *now.seq
}

// would notes for calls what a fence that enforces would have answered.
func (w *Writer) would(calls []*call, v fence.Verdict, why error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range calls {
		if c.would == nil || v == fence.Stale {
			c.would = &judgement{v, why}
		}
	}
}

// tellWould tells the hooks of what was noted for a call, once.
func (w *Writer) tellWould(c *call) {
	if !w.f.cfg.Observe {
		return
	}
	w.mu.Lock()
	j := c.would
	c.would = nil
	w.mu.Unlock()
	if j != nil {
		w.f.observed(w.stamp, j.verdict, j.err)
	}
}

// observed tells the hooks what a fence that enforces would have answered.
func (f *Fence) observed(stamp fence.Stamp, v fence.Verdict, err error) {
	ownership.Each(f.cfg.Hooks, func(h fence.HookVerdict) {
		h.OnVerdict(fence.VerdictEvent{Stamp: stamp, Verdict: v, Err: err, Observed: true})
	})
}

// notHeld reports why the tenure does not permit a send, if it does not, whether
// or not the fence enforces that.
func (w *Writer) notHeld() error {
	if w.tenure == nil {
		return nil
	}
	return w.tenure.CanCommit()
}

// held reports why the tenure does not permit a send, if it does not.
func (w *Writer) held() error {
	if w.f.cfg.Observe {
		return nil
	}
	return w.notHeld()
}

// coveredUp ends a group of which nobody knows any more what became of it.
func (w *Writer) coveredUp(ctx context.Context, p *pending, why error, now cells) {
	if w.f.cfg.Observe {
		w.follow(ctx, now)
		w.finish(p.calls, fence.Unknown, forGood(why))
		return
	}
	w.breakWith(p, fence.Unknown, why)
}
