//go:build linux

package state_test

import (
	"context"
	"fmt"
	"net/http/httptrace"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestOrdersArePaidOrCancelledOnceAndReadsAreLinearizable(t *testing.T) {
	s := newShop(newFleet(t, threeBrokers.ForTest(t)))
	backlog := 3000
	faults := s.usualFaults
	if testutil.Long(t) {
		backlog = 70_000
		faults = s.longFaults
	}
	s.sendBacklog(backlog)
	consumer := s.newClient(kgo.ConsumeTopics(s.spec.Out), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond))
	t.Cleanup(consumer.Close)
	s.background(func(ctx context.Context) { s.followOutput(ctx, consumer) })
	stopReads := s.background(s.readSteadily)
	s.start(s.newNetwork())
	stopOrders := s.background(s.sendLive)
	s.awaitProgress()
	faults()
	s.logf("the orders end")
	stopOrders()
	s.awaitCommitted()
	s.logf("the last timers fire on idle partitions")
	s.await(s.checkNoneOpen)
	stopReads()
	s.checkOrders()
}

// usualFaults overlaps the kill with the freeze, so that it waits for only one session timeout.
func (s *shop) usualFaults() {
	s.step("rebalance to four members", s.growToFour)
	s.step("lost responses", s.loseResponses)
	s.step("reads before a commit's response", s.readInCommit)
	s.logf("kill, and reads at a frozen owner")
	s.kill(s.members[0])
	s.readAtFrozenOwner()
}

// longFaults begins in the backlog. Later rounds hit live traffic.
func (s *shop) longFaults() {
	for round := 0; round < 2 || s.orderCount() < 100_000; round++ {
		s.step("rebalance to four members", s.growToFour)
		s.step("lost responses", s.loseResponses)
		s.step("kill in a commit", s.killInCommit)
		s.step("reads at a frozen owner", s.readAtFrozenOwner)
		s.step("late fetches of payments", s.holdPayments)
		s.step("reads before a commit's response", s.readInCommit)
		s.step("unknown commit", s.loseCommit)
		s.step("freeze in a commit", s.freeze)
		s.step("leave", s.leave)
		s.step("kill in a restore", s.killInRestore)
		s.catchUp()
	}
}

// catchUp waits until the service handles an order before its deadline.
func (s *shop) catchUp() {
	s.logf("the service catches up")
	s.until("the service has caught up", func() bool {
		began := time.Now()
		s.awaitCommitted()
		return time.Since(began) < orderTimeout
	})
}

// holdPayments keeps payments from a member until the timers of their orders are overdue.
func (s *shop) holdPayments() {
	rule := s.members[0].network.Add(faultproxy.Rule{Ops: "Fetch", Table: s.debits(), Reply: faultproxy.Hold, Times: always})
	defer release(rule)
	s.awaitApplied(rule)
	time.Sleep(orderTimeout + 3*time.Second)
}

// staleAnswerTime is how long a member gets to answer wrongly, before it hears from the brokers.
const staleAnswerTime = 300 * time.Millisecond

// readInCommit reads orders whose output is visible, while their owner does not know that it has committed.
func (s *shop) readInCommit() {
	m := s.members[0]
	rule := m.network.Add(faultproxy.Rule{Ops: "EndTxn", Reply: faultproxy.Hold, Times: always})
	s.awaitApplied(rule)
	time.Sleep(staleAnswerTime) // The output reaches the client.
	wait := s.readLatest(m)
	time.Sleep(staleAnswerTime)
	release(rule)
	wait()
}

// readAtFrozenOwner asks a frozen member about orders that its successors have changed.
func (s *shop) readAtFrozenOwner() {
	m := s.members[0]
	hasLost := m.events.next(lost)
	fetches := m.network.Add(faultproxy.Rule{Ops: "Fetch", Reply: faultproxy.Hold, Times: always})
	time.Sleep(2 * staleAnswerTime) // The member finishes its commits. One in flight would delay the reads, whatever the lease says.
	m.Freeze()
	s.until("another member restores a partition", s.events.next(restored))
	s.awaitOutputs()
	renewals := m.network.Add(faultproxy.Rule{Ops: "Heartbeat,OffsetCommit", Reply: faultproxy.Hold, Times: always})
	wait := s.readLatest(m)
	m.Thaw()
	time.Sleep(staleAnswerTime)
	release(fetches)
	release(renewals)
	s.frozenReads += wait()
	s.until("the frozen member loses a tenure", hasLost)
}

// awaitOutputs waits until the client has seen an output in each partition that was written after the call.
func (s *shop) awaitOutputs() {
	before := len(s.seenOutputs())
	for p, end := range s.ends(s.spec.Out)[s.spec.Out] {
		isNew := func(r *kgo.Record) bool { return r.Partition == p && r.Offset >= end.Offset }
		s.until(fmt.Sprint("there is an output of partition ", p), func() bool { return slices.ContainsFunc(s.seenOutputs()[before:], isNew) })
	}
}

// readLatest asks a member about the last outputs of each partition. It returns when the requests are sent.
func (s *shop) readLatest(m *member) (wait func() (answers int)) {
	const perPartition = 10
	address, _ := s.servers.Load(m)
	var asked [partitions]int
	var sending, reading sync.WaitGroup
	var answered atomic.Int32
	for _, r := range slices.Backward(s.seenOutputs()) {
		if asked[r.Partition] == perPartition {
			continue
		}
		asked[r.Partition]++
		sending.Add(1)
		sent := sync.OnceFunc(sending.Done)
		ctx := httptrace.WithClientTrace(s.t.Context(), &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { sent() }})
		reading.Go(func() {
			defer sent()
			if s.readOrder(ctx, address.(string), string(r.Key), patience) {
				answered.Add(1)
			}
		})
	}
	sending.Wait()
	return func() int {
		reading.Wait()
		if answered.Load() == 0 {
			s.t.Errorf("%s has answered no read", m.name)
		}
		return int(answered.Load())
	}
}

func (s *shop) checkNoneOpen() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, h := range s.orders {
		if len(h.outputs) < 2 {
			return fmt.Errorf("%s is neither paid nor cancelled: %v", key, h)
		}
	}
	return nil
}

// checkOrders stops the members first, so that it sees all that they write.
func (s *shop) checkOrders() {
	s.stopAll()
	_, outputs := s.readCommitted(s.spec.Out)
	s.until("the client has seen all outputs", func() bool { return len(s.seenOutputs()) == outputs })
	stored := s.storedRecords()
	s.mu.Lock()
	defer s.mu.Unlock()
	results := map[string]int{}
	var reads, delayed, wrong int
	for key, h := range s.orders {
		if r := stored[key]; r != nil {
			h.stored = string(r.Value)
			h.hasTimer = timerOf(r) != ""
		}
		if err := h.check(); err != nil {
			wrong++
			if wrong <= 10 {
				s.t.Errorf("%s: %v\n%v", key, err, h)
			}
		}
		results[h.statuses()]++
		reads += len(h.reads)
		if h.isDelayed() {
			delayed++
		}
	}
	testutil.Figure(s.t, "%d orders, %d wrong: %v; %d payments were in flight at their deadline", len(s.orders), wrong, results, delayed)
	testutil.Figure(s.t, "%d answered reads, of which %d were sent to a frozen former owner, and %d failed ones; %d processes, %d restores, %d unknown commits",
		reads, s.frozenReads, s.failedReads, s.started, s.events.count(restored), s.events.count(unknownCommit))
}
