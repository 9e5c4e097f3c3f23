// Package partition runs one partition for Work, Handle and both sinks. Each attempt of its [Loop] takes these steps:
//
//  1. Read the stored position, and publish the result of a request that was decided there.
//  2. Read the orders of operators. If there is a request, decide it and start over. Otherwise start over when they change.
//  3. Wait while the partition is paused or quarantined.
//  4. Write batches, whose size a [Sizer] decides, until an error or the end of the tenure.
//
// Meanwhile it publishes the status, and tells package supervise of each success and failure. That package retries the attempts.
//
// This package must import neither package kafka nor a database driver.
package partition

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/ownership"
)

// Config describes one tenure of a partition.
type Config struct {
	Group  string
	Tenure *ownership.Tenure
	// Inputs names the tenure's partition, and then those of co-partitioned topics. Each has its own position, status and requests.
	Inputs     []string
	Timing     ownership.Timing
	Log        sinkctl.Log
	Source     Source
	Supervisor *supervise.Supervisor
	Number     int // of the partition in Supervisor
	MaxBatch   int
	// BatchTime is the Sizer's Target. It is 0 if the Target commits within a batch.
	BatchTime  time.Duration
	OnTrouble  func(ownership.TroubleEvent)
	OnRecovery func()
	// OnFailure is told when Target.Run has failed. It can give the partition up.
	OnFailure func(supervise.Failure) (giveUp bool)
	// RunningTimer names the timer whose call keeps the Target from committing, if there is one.
	RunningTimer func() sinkctl.Timer
	// TimerDelay returns how long the first timer is overdue, or 0.
	TimerDelay func() time.Duration
	// AwaitsVerdict is as in supervise.Work.
	AwaitsVerdict func() bool
	// Attempts counts the attempts that have not returned.
	Attempts *atomic.Int32
}

// Loop runs a partition under one tenure.
type Loop struct {
	Config
	Target Target

	brokerWaits brokerWaits
	requested   wake.Signal                           // an operator has written a message
	changed     wake.Signal                           // the status must be published
	published   wake.Signal                           // mayBeFinal has become false
	mayBeFinal  atomic.Bool                           // the claims log may have a status whose LastState or LastOffset is final
	troubled    atomic.Pointer[ownership.TroubleKind] // of the last report, until the recovery

	// Only the attempts use these.
	admitted bool // by the quarantine
	hasRun   bool // the last attempt has reached Target.Run

	mu sync.Mutex // No method of Source is called under it.
	state
	sizer     Sizer
	batch     int // the records that were delivered last, until the next poll
	delivered time.Time
}

// NewLoop returns a Loop whose Target must be set before any other use.
func NewLoop(cfg Config) *Loop {
	return &Loop{Config: cfg, requested: wake.NewSignal(), changed: wake.NewSignal(), published: wake.NewSignal(), sizer: Sizer{Target: cfg.BatchTime}}
}

// Run returns when the tenure has ended, or the Target has returned nil, or OnFailure has given the partition up.
func (l *Loop) Run() {
	l.Supervisor.Run(context.Background(), supervise.Work{
		Shard: l.Number, Tenure: l.Tenure, Enter: l.enter, Attempt: l.attempt, OnFailure: l.fail, OnTrouble: l.OnTrouble,
		AwaitsVerdict: l.AwaitsVerdict,
	})
}

// enter publishes the status while the tenure is held.
func (l *Loop) enter(ctx context.Context) (leave func(), _ error) {
	draining, release := l.drain(ctx, func() bool { return false })
	l.inheritLastStates()
	l.inheritLastOffsets()
	l.inheritPosition()
	stopMonitor := l.monitor(draining)
	return func() {
		l.begin(stopped)
		stopMonitor()
		if l.LastState(0).Final || l.LastOffset(0).Final { // A suspect tenure can enter again.
			l.mayBeFinal.Store(true)
		}
		release()
		l.leaveQuarantine()
	}, nil
}

// ErrRestart starts an attempt over, and does not count as a failure. It follows an operator's pause, resume, skip or seek, or a
// sink's finding that the database has lost its position.
var ErrRestart = errors.New("restarting at the stored position")

func (l *Loop) attempt(ctx context.Context) error {
	l.Attempts.Add(1)
	defer l.Attempts.Add(-1)
	for {
		err := usercode.Call(func() error { return l.runOnce(ctx) })
		l.endSteps()
		switch {
		case err == nil, ctx.Err() != nil:
			return nil
		case errors.Is(err, ErrRestart):
		case l.snapshot().change != nil, IsBlocked(err):
			return supervise.Everywhere(err)
		default:
			return err
		}
	}
}

func (l *Loop) runOnce(ctx context.Context) error {
	l.hasRun = false
	defer l.Source.Stop()
	if err := l.AwaitBrokers(func() error { return l.Source.Begin(ctx) }); err != nil {
		return err
	}
	l.begin(working)
	if err := l.Target.Load(ctx); err != nil {
		return err
	}
	var orders inputOrders
	err := l.AwaitBrokers(func() (err error) {
		orders, err = l.readOrders(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if request := orders.request(); request != nil {
		return l.decide(ctx, *request)
	}
	stop, releaseStop := l.untilChanged(ctx, orders)
	defer releaseStop()
	if err := l.awaitTurn(stop, orders); err != nil {
		return err
	}
	writing, releaseWriting := l.drain(stop, func() bool { return l.abandonsCalls(stop) })
	defer releaseWriting()
	l.update(func() { l.active = true })
	if err := l.AwaitBrokers(func() error { return l.awaitNonFinalStatus(stop) }); err != nil {
		return err
	}
	l.hasRun = true
	l.begin(working)
	return ctxutil.CauseOr(stop, l.Target.Run(stop, writing))
}

// endSteps forgets what ends with runOnce.
func (l *Loop) endSteps() {
	l.begin(waiting)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.batch = 0
	l.orders = l.orders.withoutSeekPauses()
	l.interrupted = time.Time{}
	l.catchUp = catchUp{}
}

// abandonsCalls reports whether the running calls are cancelled instead of drained. That applies if the database does not respond,
// if an operator's request interrupts a slow call, or if the partition moves because it fails.
func (l *Loop) abandonsCalls(stop context.Context) bool {
	s := l.snapshot()
	mayBeSkipped := context.Cause(stop) == ErrRestart && l.isSlow(s)
	return s.hasOutage() || mayBeSkipped || l.Supervisor.Refuses(l.Number)
}

// DrainReserve is the end of Timing.Drain, which is kept for the last commit and for leaving the group.
func DrainReserve(t ownership.Timing) time.Duration { return min(t.Drain, t.TTL) / 2 }

// drain returns a context that outlives stop by most of Timing.Drain. It ends at once on Suspect and Lost.
func (l *Loop) drain(stop context.Context, endsEarly func() bool) (_ context.Context, release func()) {
	return endingWith(l.Tenure.CommitContext(), func(ctx context.Context) error {
		select {
		case <-ctx.Done():
		case <-stop.Done():
		}
		end := time.Now().Add(l.Timing.Drain - DrainReserve(l.Timing))
		for ctx.Err() == nil && time.Now().Before(end) && !endsEarly() {
			_ = retry.Sleep(ctx, min(time.Second, time.Until(end)))
		}
		return context.Cause(stop)
	})
}

// endingWith returns a child context of parent, and runs wait with it in a goroutine. When wait returns, its result cancels the child.
// wait must return when the child is done. release cancels the child and waits for the goroutine.
func endingWith(parent context.Context, wait func(context.Context) error) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(parent)
	var waiter sync.WaitGroup
	waiter.Go(func() { cancel(wait(ctx)) })
	return ctxutil.Checking(ctx, parent), func() {
		cancel(nil)
		waiter.Wait()
	}
}
