//go:build linux

package locks_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// delayAppend holds back the process's next append until deliver is called. The process never gets the answer.
func (p *process) delayAppend() *faultproxy.Fault {
	return p.proxy.Add(faultproxy.Rule{Ops: "Produce", Fate: faultproxy.Late, Reply: faultproxy.Drop})
}

func (p *process) awaitFiring(fault *faultproxy.Fault) *faultproxy.Firing {
	p.t.Helper()
	firing, err := fault.Next(bounded(p.t))
	testutil.Must(p.t, err)
	return firing
}

// deliver sends a delayed append to the broker, and reports whether the broker applied it. The broker refuses an append
// once its producer has moved on to a new epoch.
func deliver(t *testing.T, late *faultproxy.Firing) (applied bool) {
	t.Helper()
	late.Release()
	seen, err := late.Wait(bounded(t))
	testutil.Must(t, errors.Join(err, seen.Err))
	return seen.Response.Applied
}

// newPair returns two processes that have each used the name, so that their next append is a request for it.
func newPair(g *group, name string) (slow, other *process) {
	slow = g.start("slow")
	other = g.start("other")
	lockInTurn(name, slow, other)
	return slow, other
}

func TestLateRequestOfCancelledAcquire(t *testing.T) {
	slow, other := newPair(parallelGroup(t), "lock")
	fault := slow.delayAppend()
	attempt := slow.ask("lock")
	late := slow.awaitFiring(fault)
	attempt.cancel()
	<-attempt.done
	if !errors.Is(attempt.err, context.Canceled) {
		t.Fatalf("the cancelled Acquire returned the error %v", attempt.err)
	}
	lockInTurn("another", slow) // the process has given the append up, or repeated it
	deliver(t, late)
	lockInTurn("lock", other, slow)
}

func TestLateRequestAfterRelease(t *testing.T) {
	slow, other := newPair(parallelGroup(t), "lock")
	fault := slow.delayAppend()
	lockInTurn("lock", slow)
	held := other.acquire("lock")
	deliver(t, slow.awaitFiring(fault))
	slow.wantHolder(held)
	other.release(held)
	lockInTurn("lock", other, slow)
}

func TestLateRequestAfterClose(t *testing.T) {
	g := parallelGroup(t)
	slow, other := newPair(g, "lock")
	fault := slow.delayAppend()
	slow.ask("lock")
	late := slow.awaitFiring(fault)
	shutDown(slow)
	deliver(t, late)
	lockInTurn("lock", other, g.start("newcomer"))
}

// A request arrives while the process holds the lock through its next request.
func TestLateRequestWhileHeld(t *testing.T) {
	slow, other := newPair(parallelGroup(t), "lock")
	fault := slow.delayAppend()
	held := slow.acquire("lock")
	releaseOnLoss(t, held)
	next := other.enqueue("lock")
	deliver(t, slow.awaitFiring(fault))
	next.wantWaiting(time.Second)
	other.wantHolder(held)
	slow.release(held)
	other.release(next.granted())
	lockInTurn("lock", other, slow)
}

// The tombstone of one tenure does not end the same process's next tenure.
func TestLateTombstone(t *testing.T) {
	slow, other := newPair(parallelGroup(t), "lock")
	first := slow.acquire("lock")
	fault := slow.delayAppend()
	slow.release(first)
	second := slow.acquire("lock")
	next := other.enqueue("lock")
	deliver(t, slow.awaitFiring(fault))
	next.wantWaiting(time.Second)
	other.wantHolder(second)
	testutil.Must(t, second.Ensure(0))
	slow.release(second)
	next.granted()
}

// The process is cut off with its request in flight. The request arrives after the others have removed its session.
func TestLateRequestOfExpiredSession(t *testing.T) {
	cluster.FullOnly(t)
	g := parallelGroup(t)
	slow, other := newPair(g, "lock")
	slow.acquire("marker")
	fault := slow.delayAppend()
	attempt := slow.ask("lock")
	late := slow.awaitFiring(fault)
	cut := slow.proxy.Add(dropRequests)
	other.acquire("marker")

	if !deliver(t, late) {
		t.Fatal("the broker refused the late request")
	}
	held := other.acquire("lock")
	cut.Remove()
	attempt.wantWaiting(time.Second)
	other.release(held)
	attempt.granted()
}

// A request and a tombstone are applied, but their responses are lost. The request is not sent again under its key,
// because compaction would keep only the later copy.
func TestLostResponsesToAppends(t *testing.T) {
	for name, reply := range map[string]faultproxy.Reply{"connection ends": faultproxy.Cut, "request times out": faultproxy.Drop} {
		t.Run(name, func(t *testing.T) { testLostResponses(parallelGroup(t), reply) })
	}
}

func testLostResponses(g *group, reply faultproxy.Reply) {
	t := g.t
	slow, other := newPair(g, "lock")
	lose := faultproxy.Rule{Ops: "Produce", Reply: reply}
	ofRequest := slow.proxy.Add(lose)
	held := slow.acquire("lock")
	next := other.enqueue("lock")
	other.wantHolder(held)
	ofTombstone := slow.proxy.Add(lose)
	slow.release(held)
	other.release(next.granted())
	lockInTurn("lock", other, slow)

	for _, fault := range []*faultproxy.Fault{ofRequest, ofTombstone} {
		seen, err := slow.awaitFiring(fault).Wait(bounded(t))
		if err != nil || seen.Response == nil || !seen.Response.Applied || seen.Delivered {
			t.Errorf("no response to an applied append was lost: %+v, %v", seen, err)
		}
	}
	keys := map[string]bool{}
	for _, r := range g.read(g.cfg.ClaimsTopic) {
		if !isRequest(r) || r.Value == nil {
			continue
		}
		if keys[string(r.Key)] {
			t.Errorf("%s was appended twice", r.Key)
		}
		keys[string(r.Key)] = true
	}
}

// A copy of the holder's request lands behind a waiter, and a copy of that waiter's request behind the next one.
func TestDuplicateOfLiveRequest(t *testing.T) {
	g := parallelGroup(t)
	holder := g.start("holder")
	first := g.start("first")
	second := g.start("second")
	held := holder.acquire("lock")
	ofHolder := g.lastRequest()
	next := first.enqueue("lock")
	ofFirst := g.lastRequest()
	last := second.enqueue("lock")

	g.appendCopy(ofHolder)
	g.appendCopy(ofFirst)
	next.wantWaiting(time.Second)
	testutil.Must(t, held.Ensure(0))
	g.start("newcomer").wantHolder(held)
	holder.release(held)
	first.release(next.granted())
	second.release(last.granted())
	lockInTurn("lock", holder, first)
}

// A copy of a request lands after its tombstone. It grants nothing, and it blocks nobody.
func TestDuplicateAfterTombstone(t *testing.T) {
	g := parallelGroup(t)
	former := g.start("former")
	other := g.start("other")
	lockInTurn("lock", former)
	request := g.lastRequest()

	g.appendCopy(request) // while the name is free
	held := other.acquire("lock")
	g.appendCopy(request) // while another process holds it
	former.wantHolder(held)
	other.release(held)
	lockInTurn("lock", other, former)

	shutDown(former)
	g.appendCopy(request) // after its session has ended
	lockInTurn("lock", other, g.start("newcomer"))
}
