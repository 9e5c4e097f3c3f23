package ownershiptest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

func doNothing(context.Context, *ownership.Tenure) error { return nil }

// wantLockResult checks the result of a lock function. The error must match want, which is nil for a success.
func (e *env) wantLockResult(what string, result ownership.LockResult, err error, wantResult ownership.LockResult, want error) {
	e.Helper()
	if result != wantResult || !errors.Is(err, want) {
		e.Errorf("%s: %v, %v; want %v, %v", what, result, err, wantResult, want)
	}
}

// WithLock does not repeat a function that has finished while the backend was unreachable.
func testWithLockRunsOnce(e *env) {
	a := e.process("alice", wide)
	resource := e.nameFor(a)
	calls := 0
	result, err := ownership.WithLock(e.ctx(), a, resource, 0, func(ctx context.Context, t *ownership.Tenure) error {
		calls++
		a.Cut()
		e.cause(ctx)
		a.Heal()
		e.eventually("the tenure is no longer suspect", func() bool { return t.State() != ownership.Suspect })
		return nil
	})
	if calls != 1 || result != ownership.RanInDoubt || !errors.Is(err, ownership.ErrSuspect) {
		e.Fatalf("WithLock: %v, %v, after %d calls; want one call that ran in doubt", result, err, calls)
	}
	result, err = ownership.WithLock(e.ctx(), a, resource, 0, doNothing)
	e.wantLockResult("the next WithLock", result, err, ownership.Ran, nil)
}

func testTryWithLock(e *env) {
	a := e.process("alice")
	b := e.process("bob")
	resource := e.nameFor(a)
	t := a.take(resource)
	for _, p := range []*proc{a, b} {
		result, err := ownership.TryWithLock(e.ctx(), p, resource, doNothing)
		e.wantLockResult("TryWithLock of a busy lock by "+p.owner, result, err, ownership.NotRun, ownership.ErrHeld)
	}
	a.release(t)
	for range 3 {
		result, err := ownership.TryWithLock(e.ctx(), e.next(a, b), resource, func(_ context.Context, t *ownership.Tenure) error { return t.Ensure(0) })
		e.wantLockResult("TryWithLock of a free lock", result, err, ownership.Ran, nil)
	}
}

func testNestedLockFails(e *env) {
	a := e.process("alice")
	resource := e.nameFor(a)
	other := e.nameFor(a)
	var detached context.Context
	result, err := ownership.WithLock(e.ctx(), a, resource, 0, func(ctx context.Context, t *ownership.Tenure) error {
		detached = context.WithoutCancel(ctx)
		result, err := ownership.WithLock(ctx, a, other, 0, func(ctx context.Context, _ *ownership.Tenure) error {
			result, err := ownership.WithLock(ctx, a, resource, 0, doNothing)
			e.wantLockResult("the nested WithLock", result, err, ownership.NotRun, ownership.ErrInvalid)
			return nil
		})
		e.wantLockResult("WithLock of another name", result, err, ownership.Ran, nil)
		return t.Ensure(0)
	})
	e.wantLockResult("the outer WithLock", result, err, ownership.Ran, nil)
	result, err = ownership.WithLock(detached, a, resource, e.bound(), doNothing)
	e.wantLockResult("WithLock after the outer call", result, err, ownership.Ran, nil)
}

// Three processes lock the pairs of three names in a cycle, which deadlocks in the order of the arguments.
func testWithLocksInAnyOrder(e *env) {
	names := []string{e.name(), e.name(), e.name()}
	users := make([]atomic.Int32, len(names))
	var calls sync.WaitGroup
	for i := range names {
		p := e.process(fmt.Sprint("process-", i))
		pair := []int{i, (i + 1) % len(names)}
		use := func(_ context.Context, tenures []*ownership.Tenure) error {
			for position, n := range pair {
				defer users[n].Add(-1)
				if users[n].Add(1) != 1 || tenures[position].Resource() != names[n] {
					return fmt.Errorf("%s is in use, or is not the resource of tenure %d", names[n], position)
				}
			}
			time.Sleep(5 * time.Millisecond)
			return nil
		}
		for range 2 {
			calls.Go(func() {
				for range 2 {
					result, err := ownership.WithLocks(e.ctx(), p, []string{names[pair[0]], names[pair[1]]}, 0, use)
					e.wantLockResult("WithLocks", result, err, ownership.Ran, nil)
				}
			})
		}
	}
	calls.Wait()
}

func testWithLocksReleasesAll(e *env) {
	a := e.process("alice")
	b := e.process("bob")
	first := e.name()
	second := e.name()
	t := b.take(second)
	ctx, cancel := context.WithCancel(e.ctx())
	var call sync.WaitGroup
	defer call.Wait()
	defer cancel()
	call.Go(func() {
		result, err := ownership.WithLocks(ctx, a, []string{second, first}, 0, func(context.Context, []*ownership.Tenure) error { return nil })
		e.wantLockResult("WithLocks", result, err, ownership.NotRun, context.Canceled)
	})
	e.eventually("alice holds the first name", func() bool {
		h, err := b.Holder(e.ctx(), first)
		return err == nil && !h.Vacant()
	})
	cancel()
	call.Wait()
	b.release(b.acquire(first))
	b.release(t)

	errWork := errors.New("the work has failed")
	result, err := ownership.WithLocks(e.ctx(), a, []string{second, first}, 0, func(context.Context, []*ownership.Tenure) error { return errWork })
	e.wantLockResult("WithLocks", result, err, ownership.Ran, errWork)
	b.release(b.acquire(first))
	b.release(b.acquire(second))
}

// Calls give up at all points of the handovers of an overloaded lock. Each has waited for many times as long as a request takes.
func testBusyLockIsHeld(e *env) {
	resource := e.name()
	patience := e.h.Queue.Handover / 2
	var timeouts atomic.Int32
	var calls sync.WaitGroup
	for i := range 3 {
		p := e.process(fmt.Sprint("process-", i))
		p.release(p.acquire(e.name())) // It opens the session.
		for j := range 8 {
			maxWait := patience + patience*time.Duration(8*i+j)/24
			calls.Go(func() {
				for range 3 {
					result, err := ownership.WithLock(e.ctx(), p, resource, maxWait, func(context.Context, *ownership.Tenure) error {
						time.Sleep(patience / 8)
						return nil
					})
					if result == ownership.NotRun {
						timeouts.Add(1)
						e.wantLockResult("WithLock", result, err, ownership.NotRun, ownership.ErrHeld)
					}
				}
			})
		}
	}
	calls.Wait()
	if timeouts.Load() == 0 {
		e.Error("no call has timed out")
	}
}

// A wait that began behind a holder, and that ends in an outage, reports the outage.
func testOutageIsNotHeld(e *env) {
	a := e.process("alice")
	b := e.process("bob")
	resource := e.name()
	t := a.take(resource)
	b.refused(t)
	ctx, cancel := context.WithCancel(e.ctx())
	var call sync.WaitGroup
	defer call.Wait()
	defer cancel()
	call.Go(func() {
		result, err := ownership.WithLock(ctx, b, resource, 0, doNothing)
		if result != ownership.NotRun || errors.Is(err, ownership.ErrHeld) {
			e.Errorf("WithLock: %v, %v; want an error that does not match ErrHeld", result, err)
		}
	})
	time.Sleep(e.timing.RenewEvery)
	b.Cut()
	time.Sleep(e.timing.TTL)
}
