package ownershiptest

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// enqueueAll queues the processes one after the other.
func enqueueAll(processes []*proc, resource string) []*waiter {
	waiters := make([]*waiter, len(processes))
	for i, p := range processes {
		waiters[i] = p.enqueue(resource)
	}
	return waiters
}

// wantServedInOrder lets each waiter in turn get the resource, which has just been released, and release it.
func (e *env) wantServedInOrder(waiters ...*waiter) {
	e.Helper()
	for _, w := range waiters {
		w.p.release(w.grantedWithin(e.handover()))
	}
}

// Waiters are served in order of arrival, not of their start or names. A holder that asks again goes to the back.
func testServedInOrderOfArrival(e *env) {
	holder := e.process("holder")
	p := e.numbered("waiter", 5)
	t := holder.take(e.name())
	waiters := enqueueAll([]*proc{p[3], p[0], p[4], p[2], p[1]}, t.Resource())
	holder.release(t)
	again := holder.ask(t.Resource())
	e.wantServedInOrder(append(waiters, again)...)
}

// A live waiter keeps its place for longer than a session would last without renewals.
func testLongWaitKeepsPlace(e *env) {
	holder := e.process("holder")
	p := e.numbered("waiter", 4)
	t := holder.take(e.name())
	early := enqueueAll(p[:3], t.Resource())
	e.pass(e.timing.TTL*3/2, "while others wait", func() error { return t.Ensure(0) })
	late := p[3].enqueue(t.Resource())
	holder.release(t)
	e.wantServedInOrder(append(early, late)...)
}

// A cancelled Acquire, a refused TryAcquire and a closed process leave nothing ahead of the next waiter.
func testCancelledWaitersHoldNobodyUp(e *env) {
	holder := e.process("holder")
	trying := e.process("trying")
	closing := e.process("closing")
	quitters := e.numbered("quitter", 2)
	patient := e.process("patient")
	t := holder.take(e.name())
	r := t.Resource()

	trying.refused(t)
	closed := closing.enqueue(r)
	cancelled := enqueueAll(quitters, r)
	next := patient.enqueue(r)
	if err := closing.Close(e.ctx()); err != nil {
		e.Fatalf("Close of a waiting process: %v", err)
	}
	for _, w := range cancelled {
		w.giveUp()
	}
	holder.release(t)
	t = next.grantedWithin(e.handover())
	<-closed.done
	if !errors.Is(closed.err, ownership.ErrClosed) {
		e.Fatalf("the Acquire of a closed process returned the error %v", closed.err)
	}

	// The cancelled places are gone, so the order is that of the new arrivals.
	again := enqueueAll([]*proc{quitters[1], quitters[0]}, r)
	patient.release(t)
	e.wantServedInOrder(again...)
}

// The first waiter is cancelled while the resource is being handed to it. The second one gets it either way.
func testCancelDuringHandover(e *env) {
	holder := e.process("alice")
	next := e.process("bob")
	quitter := e.process("quitter")
	t := holder.take(e.name())
	for _, delay := range []time.Duration{0, time.Millisecond, 5 * time.Millisecond, 25 * time.Millisecond} {
		first := quitter.enqueue(t.Resource())
		second := next.enqueue(t.Resource())
		time.AfterFunc(delay, first.cancel)
		holder.release(t)
		<-first.done
		if first.err == nil {
			quitter.release(first.tenure)
		}
		t = second.grantedWithin(e.handover())
		holder, next = next, holder
	}
}

func testDeadWaiter(e *env) { wantDeadWaitersSkipped(e, 1) }

func testDeadWaitersInARow(e *env) { wantDeadWaitersSkipped(e, 4) }

// wantDeadWaitersSkipped cuts off the first n waiters. The next one is served in time, and so are they once they are back.
func wantDeadWaitersSkipped(e *env, n int) {
	holder := e.process("holder")
	dead := e.numbered("dead", n)
	live := e.process("live")
	t := holder.take(e.name())
	skipped := enqueueAll(dead, t.Resource())
	next := live.enqueue(t.Resource())
	for _, p := range dead {
		p.crash()
	}
	holder.release(t)
	t = next.grantedWithin(e.h.Queue.DeadWaiters)

	for _, p := range dead {
		p.Heal()
	}
	live.release(t)
	e.eventually("the waiters that were cut off are served", func() bool {
		skipped = slices.DeleteFunc(skipped, func(w *waiter) bool {
			select {
			case <-w.done:
				w.p.release(w.grantedWithin(e.bound()))
				return true
			default:
				return false
			}
		})
		return len(skipped) == 0
	})
}

// Every process lists the queue in order and without the holder, and sees waiters leave it.
func testWaitersAreListed(e *env) {
	holder := e.process("holder")
	if !holder.listsWaiters() {
		e.Skip("not applicable: the adapter does not implement ownership.WaiterLister")
	}
	bystander := e.process("bystander")
	p := e.numbered("waiter", 3)
	r := e.name()
	wantListed := func(want ...string) {
		e.Helper()
		for _, reader := range []*proc{holder, bystander, p[0]} {
			e.eventually(reader.owner+" lists the waiters ["+strings.Join(want, " ")+"]", func() bool {
				return slices.Equal(ownerNames(reader.waiters(r)), want)
			})
		}
	}
	wantListed()
	t := holder.take(r)
	wantListed()

	before := time.Now().Truncate(time.Second)
	waiters := enqueueAll([]*proc{p[2], p[0], p[1]}, r)
	wantListed("waiter-2", "waiter-0", "waiter-1")
	listed := bystander.waiters(r)
	for _, w := range listed {
		if w.Since.Before(before) || w.Since.After(time.Now()) {
			e.Errorf("%v waits since %v, want a time between %v and now", w.Owner, w.Since, before)
		}
	}

	waiters[1].giveUp()
	wantListed("waiter-2", "waiter-1")
	holder.release(t)
	t = waiters[0].grantedWithin(e.handover())
	if t.Owner() != listed[0].Owner {
		e.Errorf("the waiter %v became the owner %v", listed[0].Owner, t.Owner())
	}
	wantListed("waiter-1")
	p[2].release(t)
	waiters[2].grantedWithin(e.handover())
	wantListed()
}
