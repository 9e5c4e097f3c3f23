package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/sinkctl"
	"github.com/tenure-go/tenure/internal/supervise"
	"github.com/tenure-go/tenure/internal/usercode"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
)

// held runs a partition until its tenure ends. The member claims the slot again only after that, so calls of Work cannot overlap.
func (w *Worker) held(g *slotgroup.Grant) {
	p := w.partition(g)
	t := g.Tenure()
	w.health.Claimed(g.Number())
	w.runs.Go(func() {
		w.health.Run(context.Background(), supervise.Work{Shard: g.Number(), Tenure: t, Enter: p.enter, Attempt: p.attempt, OnFailure: p.onFailure})
		_ = t.Release(ctxutil.Cancelled)
		w.health.Released(g.Number())
		w.sampleLag.Notify() // The metrics forget the lag with the tenure, although the partition may stay vacant.
	})
}

// enter begins a period in which the tenure is held.
func (p *Partition) enter(ctx context.Context) (leave func(), _ error) {
	if p.w.isSink {
		return p.owner.Leave, nil
	}
	stop := p.publishStatus(ctx)
	return func() {
		stop()
		p.owner.Leave()
	}, nil
}

// notCalled is the error of an attempt that has not reached Work.
type notCalled struct{ error }

// attempt calls Work, and again after each request of an operator.
func (p *Partition) attempt(ctx context.Context) error {
	for {
		called, err := p.call(ctx, p.owner.Requested())
		p.stream.Stop()
		switch {
		case err == nil || ctx.Err() != nil:
			return nil
		case errors.Is(err, sinkctl.ErrRestart):
			continue
		case !called:
			err = notCalled{err}
		}
		if p.owner.HasChange() {
			return supervise.Everywhere(err)
		}
		return err
	}
}

// onFailure reports a failure, and returns whether OnFailure releases the partition.
func (p *Partition) onFailure(f supervise.Failure) (giveUp bool) {
	if f.Final {
		return false
	}
	early, notCalled := f.Err.(notCalled)
	if notCalled {
		f.Err = early.error
	}
	if !p.w.isSink {
		p.noteFailure(f.Err, !notCalled, f.Try)
	}
	e := f.Trouble(p.Tenure())
	if notCalled {
		p.w.report(e)
		return false
	}
	e.Err = fmt.Errorf("processing the partition: %w", f.Err)
	p.w.report(e)
	if p.w.decide(Failure{Partition: p, Err: f.Err, Try: f.Try}) != Release {
		return false
	}
	p.g.ClaimAgain()
	return true
}

// call calls Work once, if the partition can start.
func (p *Partition) call(ctx context.Context, requested <-chan struct{}) (called bool, _ error) {
	if err := p.begin(ctx); err != nil {
		return false, err
	}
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

func (w *Worker) callWork(ctx context.Context, p *Partition) error {
	w.calls.Add(1)
	defer w.calls.Add(-1)
	return usercode.Call(func() error { return w.cfg.Work(ctx, p) })
}

// decide asks OnFailure.
func (w *Worker) decide(f Failure) Decision {
	decision := Retry
	if err := usercode.Call(func() error { decision = w.cfg.OnFailure(f); return nil }); err != nil {
		f.Partition.report(f.Try, fmt.Errorf("WorkerConfig.OnFailure: %w", err))
	}
	return decision
}
