package partition

import (
	"context"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/quarantine"
	"github.com/tenure-go/tenure/internal/sinkctl"
)

// RequestTimeout bounds a request to Kafka that is not part of reading records.
const RequestTimeout = 5 * time.Second

// Requested takes note of an operator's message. It ends a backoff, or the wait after the partition's release.
func (l *Loop) Requested() {
	l.requested.Notify()
	l.Supervisor.Requested(l.Number)
}

func (l *Loop) knownOrders(ctx context.Context) (sinkctl.Orders, error) {
	return sinkctl.OrdersOf(ctx, l.Log, l.Tenure.Resource(), l.Position().Request)
}

func (l *Loop) readOrders(ctx context.Context) (sinkctl.Orders, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	orders, err := l.knownOrders(ctx)
	if orders.Request != nil { // The previous owner may have published a result after this owner's claim.
		if err = l.Log.Sync(ctx); err == nil {
			orders, err = l.knownOrders(ctx)
		}
	}
	if err != nil {
		return orders, fmt.Errorf("reading the requests of operators: %w", err)
	}
	return orders, nil
}

// decide stores the decision on a request, even a refusal. It then returns errRestart, so that Load publishes the result.
func (l *Loop) decide(ctx context.Context, request sinkctl.Request) error {
	log, err := l.Source.Bounds(ctx)
	if err == nil {
		l.update(func() { l.active = true })
		is := sinkctl.Observed{Position: l.Position(), Change: l.snapshot().change, Log: log, External: l.Target.Kind().External}
		err = l.Target.Decide(ctx, request, request.Check(is), log.Start)
	}
	if err != nil {
		return fmt.Errorf("deciding an operator's request: %w", err)
	}
	return errRestart
}

// PublishResult copies a stored decision to the claims log, unless it is there. It may be that of a previous owner.
func (l *Loop) PublishResult(ctx context.Context, id string, outcome sinkctl.Outcome, next int64) error {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	err := l.Log.Sync(ctx)
	if request := sinkctl.Find(l.Log, l.Tenure.Resource(), id); err == nil && request != nil && request.Result == nil {
		if outcome == sinkctl.Applied && request.MovesOffset() {
			l.Supervisor.Quarantine.Lift(l.Number)
		}
		request.Result = &sinkctl.Result{Outcome: outcome, Next: next, Owner: l.Tenure.Owner().String(), Token: l.Tenure.Token(), Time: time.Now()}
		err = sinkctl.Put(ctx, l.Log, *request)
	}
	if err != nil {
		return fmt.Errorf("publishing the result of an operator's request: %w", err)
	}
	return nil
}

// untilChanged returns a context that ends with errRestart when the orders change.
func (l *Loop) untilChanged(ctx context.Context, was sinkctl.Orders) (_ context.Context, release func()) {
	var poll <-chan time.Time
	if was.SeekPause != "" { // It expires without a message.
		poll = time.Tick(time.Second)
	}
	return endingWith(ctx, func(ctx context.Context) error {
		for {
			select {
			case <-ctx.Done():
				return nil
			case <-l.requested:
			case <-poll:
			}
			if is, err := l.knownOrders(ctx); err != nil || is != was {
				l.update(func() { l.interrupted = time.Now() })
				return errRestart
			}
		}
	})
}

// awaitTurn waits while the partition is paused or quarantined. Only the end of ctx ends a pause.
func (l *Loop) awaitTurn(ctx context.Context, orders sinkctl.Orders) error {
	l.begin(waiting)
	l.update(func() { l.orders = orders })
	if orders.IsPaused() {
		l.update(func() { l.active = true })
		l.leaveQuarantine() // A partition that does not run must not pass its trial.
		l.Supervisor.Idle(ctx, l.Tenure, nil)
		return context.Cause(ctx)
	}
	if l.admitted {
		return nil
	}
	guard := l.Supervisor.Quarantine
	held := func(hold quarantine.Hold) string {
		if hold.Err() != nil && hold.Until.Equal(orders.Lift) {
			guard.Lift(l.Number)
		}
		l.update(func() { l.hold = hold })
		return sinkctl.QuarantineRemedy(l.Group, l.Tenure.Resource(), l.snapshot().fatalRecord())
	}
	if err := guard.Admit(ctx, quarantine.Work{Shard: l.Number, Tenure: l.Tenure, Held: held, Report: l.Report}); err != nil {
		return err // The status keeps the quarantine, so that an operator can end it while there is no owner.
	}
	l.admitted = true
	l.update(func() { l.hold = quarantine.Hold{} })
	return nil
}

// leaveQuarantine tells the quarantine that the partition's work does not run.
func (l *Loop) leaveQuarantine() {
	if l.admitted {
		l.admitted = false
		l.Supervisor.Quarantine.Leave(l.Tenure.CommitContext(), l.Number)
	}
}
