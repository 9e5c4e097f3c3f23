// Package partition runs one partition for Work, Handle and both sinks. Each attempt of its [Loop] takes these steps:
//
//  1. Read the stored position, and publish the result of a request that was decided there.
//  2. Decide an operator's request, if there is one, and start over.
//  3. Wait while the partition is paused or quarantined.
//  4. Write batches, whose size a [Sizer] decides, until an error, a request or the end of the tenure.
//
// Meanwhile it publishes the status, and tells package supervise of each success and failure. That package retries the attempts.
//
// This package must import neither package kafka nor a database driver.
package partition

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/sinkctl"
	"github.com/tenure-go/tenure/internal/supervise"
	"github.com/tenure-go/tenure/internal/usercode"
)

// Loop runs a partition under one tenure. Set its exported fields before Run.
type Loop struct {
	Source     Source
	Target     Target
	Owner      *sinkctl.Owner
	Supervisor *supervise.Supervisor
	MaxBatch   int
	// BatchTime is the Sizer's Target. It is 0 if the Target commits within a batch.
	BatchTime time.Duration
	// OnFailure is told when Target.Run has failed. It can give the partition up.
	OnFailure func(supervise.Failure) (giveUp bool)
	// Attempts counts the attempts that have not returned.
	Attempts *atomic.Int32

	hasRun       bool      // the last attempt has reached Target.Run
	outageReport time.Time // only the monitor uses it

	mu        sync.Mutex // No method of Source is called under it.
	sizer     Sizer
	batch     int // the records that were delivered last, until the next poll
	delivered time.Time
}

// Run returns when the tenure has ended, or the Target has returned nil, or OnFailure has given the partition up.
func (l *Loop) Run() {
	l.sizer.Target = l.BatchTime
	work := supervise.Work{Shard: l.Owner.Number, Tenure: l.Owner.Tenure, Enter: l.enter, Attempt: l.attempt, OnFailure: l.fail}
	l.Supervisor.Run(context.Background(), work)
}

// attempt starts over after each request of an operator, because that is no failure.
func (l *Loop) attempt(ctx context.Context) error {
	l.Attempts.Add(1)
	defer l.Attempts.Add(-1)
	for {
		err := usercode.Call(func() error { return l.runOnce(ctx) })
		switch {
		case err == nil, ctx.Err() != nil:
			return nil
		case errors.Is(err, sinkctl.ErrRestart):
		case l.Owner.HasChange():
			return supervise.Everywhere(err)
		default:
			return err
		}
	}
}

func (l *Loop) runOnce(ctx context.Context) error {
	l.hasRun = false
	l.forgetBatch()
	requested := l.Owner.Requested()
	defer l.Source.Stop()
	defer l.Owner.Closed()
	if err := l.open(ctx, requested); err != nil {
		return err
	}
	stop, releaseStop := l.Owner.UntilRequested(ctx, requested)
	defer releaseStop()
	writing, releaseWriting := l.Owner.WriteContext(stop, func() bool { return l.Supervisor.Refuses(l.Owner.Number) })
	defer releaseWriting()
	l.hasRun = true
	l.Owner.Opened()
	return ctxutil.CauseOr(stop, l.Target.Run(stop, writing))
}

// open returns nil when the Target may run.
func (l *Loop) open(ctx context.Context, requested <-chan struct{}) error {
	l.Owner.Waiting()
	if err := l.Source.Begin(ctx); err != nil {
		return err
	}
	l.Owner.Working()
	decided, err := l.Target.Load(ctx)
	if err != nil {
		return err
	}
	request, err := l.Owner.NextRequest(ctx, decided)
	if err != nil {
		return err
	}
	for {
		at, change, err := l.Target.Inspect(ctx)
		if err != nil {
			return err
		}
		l.Owner.Inspected(at, change)
		if request != nil {
			return l.decide(ctx, *request, at, change)
		}
		began := time.Now()
		if err := l.Owner.AwaitTurn(ctx, requested); err != nil {
			return err
		}
		l.Owner.Working()
		if time.Since(began) > time.Second { // The log may have changed meanwhile.
			continue
		}
		if ready, err := l.Target.Start(ctx); ready || err != nil {
			return err
		}
	}
}

// decide stores the decision on a request, even a refusal. It then returns ErrRestart, so that Load publishes the result.
func (l *Loop) decide(ctx context.Context, request sinkctl.Request, at sinkctl.Position, change *sinkctl.Change) error {
	log, err := l.Source.Bounds(ctx)
	if err == nil {
		outcome := request.Check(sinkctl.Observed{Position: at, Change: change, Log: log, External: l.Target.Kind().External})
		err = l.Target.Decide(ctx, request, outcome, log.Start)
	}
	if err != nil {
		return fmt.Errorf("deciding an operator's request: %w", err)
	}
	return sinkctl.ErrRestart
}
