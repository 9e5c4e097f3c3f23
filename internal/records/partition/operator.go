package partition

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
)

// StepTimeout bounds a step on Kafka that is not part of reading records. A Sync and an append of the claims log take up to eight round
// trips, and may wait for a connection. No stop may wait for that long.
func (l *Loop) StepTimeout() time.Duration {
	return 13 * max(MinRequestTimeout, l.Timing.RequestTimeout)
}

// MinRequestTimeout keeps a short TTL from failing requests to Kafka.
const MinRequestTimeout = 5 * time.Second

// Requested takes note of an operator's message. It ends a backoff, or the wait after the partition's release.
func (l *Loop) Requested() {
	l.requested.Notify()
	l.Supervisor.Requested(l.Number)
}

// inputOrders has the orders of each input. The inputs share their work, so an order for one of them stops all.
type inputOrders []sinkctl.Orders

func (o inputOrders) isPaused() bool { return slices.ContainsFunc(o, sinkctl.Orders.IsPaused) }

// request returns the one to decide next, or nil.
func (o inputOrders) request() (next *sinkctl.Request) {
	for _, orders := range o {
		next = cmp.Or(next, orders.Request)
	}
	return next
}

func (o inputOrders) withoutSeekPauses() inputOrders {
	o = slices.Clone(o)
	for i := range o {
		o[i].SeekPause = ""
	}
	return o
}

func (l *Loop) knownOrders(ctx context.Context) (all inputOrders, _ error) {
	for input, name := range l.Inputs {
		orders, err := sinkctl.OrdersOf(ctx, l.Log, name, l.Position(input).Request)
		if err != nil {
			return nil, err
		}
		all = append(all, orders)
	}
	return all, nil
}

func (l *Loop) readOrders(ctx context.Context) (inputOrders, error) {
	ctx, cancel := context.WithTimeout(ctx, l.StepTimeout())
	defer cancel()
	orders, err := l.knownOrders(ctx)
	if orders.request() != nil { // The previous owner may have published a result after this owner's claim.
		if err = l.Log.Sync(ctx); err == nil {
			orders, err = l.knownOrders(ctx)
		}
	}
	if err != nil {
		return orders, fmt.Errorf("reading the requests of operators: %w", err)
	}
	return orders, nil
}

// decide stores the decision on a request, even a refusal. It then returns ErrRestart, so that Load publishes the result.
func (l *Loop) decide(ctx context.Context, request sinkctl.Request) error {
	input := slices.Index(l.Inputs, request.Partition)
	log, err := l.Source.Bounds(ctx, input)
	if err == nil {
		l.update(func() { l.active = true })
		is := sinkctl.Observed{Position: l.Position(input), Change: l.snapshot().change, Log: log, External: l.Target.Kind().External}
		err = l.Target.Decide(ctx, request, request.Check(is), log.Start)
	}
	if err != nil {
		return fmt.Errorf("deciding an operator's request: %w", err)
	}
	return ErrRestart
}

// PublishResult copies a stored decision to the claims log, unless it is there. It may be that of a previous owner.
func (l *Loop) PublishResult(ctx context.Context, input int, id string, outcome sinkctl.Outcome, next int64) error {
	ctx, cancel := context.WithTimeout(ctx, l.StepTimeout())
	defer cancel()
	err := l.Log.Sync(ctx)
	if request := sinkctl.Find(l.Log, l.Inputs[input], id); err == nil && request != nil && request.Result == nil {
		if outcome == sinkctl.Applied && (request.MovesOffset() || request.Timer != "") {
			l.Supervisor.Quarantine.Lift(l.Number)
		}
		if outcome == sinkctl.Applied && request.Timer != "" {
			l.update(func() { l.failure = nil })
		}
		request.Result = &sinkctl.Result{Outcome: outcome, Next: next, Owner: l.Tenure.Owner().String(), Token: l.Tenure.Token(), Time: time.Now()}
		err = sinkctl.Put(ctx, l.Log, *request)
	}
	if err != nil {
		return fmt.Errorf("publishing the result of an operator's request: %w", err)
	}
	return nil
}

// untilChanged returns a context that ends with ErrRestart when the orders change.
func (l *Loop) untilChanged(ctx context.Context, was inputOrders) (_ context.Context, release func()) {
	var poll <-chan time.Time
	if !slices.Equal(was, was.withoutSeekPauses()) { // Such a pause expires without a message.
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
			if is, err := l.knownOrders(ctx); err != nil || !slices.Equal(is, was) {
				l.update(func() { l.interrupted = time.Now() })
				return ErrRestart
			}
		}
	})
}

// awaitTurn waits while the partition is paused or quarantined. Only the end of ctx ends a pause.
func (l *Loop) awaitTurn(ctx context.Context, orders inputOrders) error {
	l.begin(waiting)
	l.update(func() { l.orders = orders })
	if orders.isPaused() {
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
		if hold.Err() != nil && slices.ContainsFunc(orders, func(o sinkctl.Orders) bool { return hold.Until.Equal(o.Lift) }) {
			guard.Lift(l.Number)
		}
		l.update(func() { l.hold = hold })
		record, input := l.snapshot().fatalRecord()
		return sinkctl.QuarantineRemedy(l.Group, l.Inputs[input], record, sinkctl.Timer(hold.Record.Timer))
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
