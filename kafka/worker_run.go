package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/blame"
	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/internal/sinkctl"
	"github.com/tenure-go/tenure/internal/usercode"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/ownership"
)

// held runs a partition until its tenure ends. The member claims the slot again only after that, so calls of Work cannot overlap.
func (w *Worker) held(g *slotgroup.Grant) {
	p := w.partition(g)
	t := g.Tenure()
	w.health.Claimed(g.Number())
	w.runs.Go(func() {
		_ = t.Run(context.Background(), p.serve)
		w.health.Ended(g.Number(), t.Err())
		_ = t.Release(ctxutil.Cancelled)
		w.health.Released(g.Number())
		w.sampleLag.Notify() // The metrics forget the lag with the tenure, although the partition may stay vacant.
	})
}

// serve runs the partition for one period in which its tenure is held.
func (p *Partition) serve(ctx context.Context, t *ownership.Tenure) error {
	tracker := p.w.health
	began := time.Now()
	tracker.Began(p.g.Number())
	defer tracker.Returned(p.g.Number())
	// Hung work never returns, so the cancellation is recorded when it happens.
	cancelled := sync.OnceFunc(func() {
		if errors.Is(t.Err(), ownership.ErrStalled) {
			position := p.failedPosition(true, context.DeadlineExceeded) // An outage can cause a hang too.
			tracker.AbandonedAt(p.g.Number(), position, began, ownership.ErrStalled)
		}
		tracker.Cancelled(p.g.Number())
	})
	defer context.AfterFunc(ctx, cancelled)()
	defer cancelled()
	defer p.owner.Leave()
	if !p.w.isSink {
		defer p.publishStatus(ctx)()
	}
	p.retry(ctx)
	return nil
}

// retry calls Work until ctx ends, Work returns nil, or OnFailure releases the partition.
func (p *Partition) retry(ctx context.Context) {
	backoff := retry.Backoff{Min: 100 * time.Millisecond, Max: 30 * time.Second}
	for try := 0; ; {
		requested := p.owner.Requested()
		began := time.Now()
		called, err := p.attempt(ctx, requested)
		p.stream.Stop()
		if err == nil || ctx.Err() != nil {
			return
		}
		if called && p.hasAdvanced() {
			try = 0
			backoff.Reset()
			p.w.health.Succeeded(p.g.Number())
		}
		if errors.Is(err, sinkctl.ErrRestart) {
			continue
		}
		try++
		if !p.w.isSink {
			p.noteFailure(err, called, try)
		}
		delay := backoff.Next()
		if !p.owner.HasChange() { // No other member could continue either.
			_, limit := p.w.health.FailedAt(p.g.Number(), p.failedPosition(called, err), began, err)
			delay = min(delay, limit)
		}
		if !called {
			p.report(try, err)
		} else if p.w.decide(Failure{Partition: p, Err: err, Try: try}) == Release {
			p.w.health.GaveUp(p.g.Number())
			p.g.ClaimAgain()
			return
		}
		waiting, cancel := context.WithTimeout(ctx, delay)
		_, _ = receive(waiting, p, requested) // An operator's request ends the backoff.
		cancel()
		if ctx.Err() != nil {
			return
		}
	}
}

// attempt calls Work once, if the partition can start.
func (p *Partition) attempt(ctx context.Context, requested <-chan struct{}) (called bool, _ error) {
	if err := p.begin(ctx); err != nil {
		return false, err
	}
	p.w.health.Started(p.g.Number())
	p.w.sampleLag.Notify()
	if p.w.isSink {
		return true, p.w.callWork(ctx, p)
	}
	if err := p.obeyOperators(ctx, requested); err != nil {
		return false, err
	}
	ctx, stop := p.untilRequested(ctx, requested)
	defer stop()
	p.owner.Working()
	p.owner.Opened()
	defer p.owner.Closed()
	err := p.w.callWork(ctx, p)
	return true, ctxutil.CauseOr(ctx, err)
}

// failedPosition identifies the record at which Work has failed. It is "" if the member may be at fault: Work had no record,
// or the error is that of an outage and no other partition is committing.
func (p *Partition) failedPosition(called bool, err error) string {
	pending, _ := p.uncommitted()
	_, bad := blame.RecordOf(err)
	last := p.w.lastCommit.Load()
	othersCommit := last != nil && time.Since(*last) < 2*p.w.own.cfg.Timing.TTL
	if !called || len(pending) == 0 || !bad && !othersCommit && blame.Classify(err, nil) == blame.Outage {
		return ""
	}
	return fmt.Sprint(p.owner.Position())
}

func (w *Worker) callWork(ctx context.Context, p *Partition) error {
	w.calls.Add(1)
	defer w.calls.Add(-1)
	return usercode.Call(func() error { return w.cfg.Work(ctx, p) })
}

// decide reports a failure to the hooks and asks OnFailure.
func (w *Worker) decide(f Failure) Decision {
	f.Partition.report(f.Try, fmt.Errorf("processing the partition: %w", f.Err))
	decision := Retry
	if err := usercode.Call(func() error { decision = w.cfg.OnFailure(f); return nil }); err != nil {
		f.Partition.report(f.Try, fmt.Errorf("WorkerConfig.OnFailure: %w", err))
	}
	return decision
}
