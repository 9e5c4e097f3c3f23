package txn

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// sharingFixture has a Writer for each of the four partitions of "orders". Writer i writes to partition i of "out".
// Writer 0 is the first carrier.
type sharingFixture struct {
	*txnFixture
	writers  [4]*Writer
	grants   [4]*fakeGrant
	offset   int64
	accepted map[string]int // What the output must have at the end.
}

// withSharing runs a test with each transaction version, and then compares the output with the verdicts.
func withSharing(t *testing.T, test func(t *testing.T, s *sharingFixture)) {
	eachProtocol(t, func(t *testing.T, base *txnFixture) {
		s := &sharingFixture{txnFixture: base, accepted: map[string]int{}}
		s.fence = s.newFence(Config{Partitioner: kgo.ManualPartitioner(), TransactionTimeout: 10 * time.Minute})
		s.fence.ShareTransactions()
		for i := range s.writers {
			s.takeOver(i)
		}
		test(t, s)
		if got := s.committed("out"); !maps.Equal(got, s.accepted) {
			t.Errorf("the output is %v, want %v", got, s.accepted)
		}
	})
}

func (s *sharingFixture) takeOver(i int) {
	g := newFakeGrant(1, s.live())
	g.onDoubt = (*fakeGrant).hold
	s.t.Cleanup(func() { g.lose(ownership.ErrClosed) })
	w, err := s.fence.TakeOverSlot(s.ctx(), g, fmt.Sprint("orders/", i))
	testutil.Must(s.t, err)
	s.writers[i] = w
	s.grants[i] = g
}

// takeOverElsewhere lets another process take the transactional id of Writer i.
func (s *sharingFixture) takeOverElsewhere(i int) {
	id := txnclient.ProducerID{TxnID: s.writers[i].txnID, ID: -1, Epoch: -1}
	_, err := s.newFence(Config{}).client.InitProducer(s.ctx(), id, time.Minute)
	testutil.Must(s.t, err)
}

type testCommit struct {
	record  *kgo.Record
	cancel  context.CancelFunc
	done    chan struct{}
	verdict fence.Verdict
	err     error
}

// start starts one commit for each of the Writers, so that they can share a transaction.
func (s *sharingFixture) start(writers ...int) (commits []*testCommit) {
	s.offset++
	s.fence.shared.queue.RecordBatch(len(writers), time.Second)
	for _, i := range writers {
		ctx, cancel := context.WithCancel(s.ctx())
		record := &kgo.Record{Topic: "out", Partition: int32(i), Value: fmt.Append(nil, i, "/", s.offset)}
		at := &txnclient.Commit{TopicPartition: txnclient.TopicPartition{Topic: "orders", Partition: int32(i)}, Offset: s.offset, Epoch: -1}
		c := &testCommit{record: record, cancel: cancel, done: make(chan struct{})}
		go func() {
			defer close(c.done)
			c.verdict, c.err = s.writers[i].Commit(ctx, []*kgo.Record{record}, at)
		}()
		synctest.Wait()
		commits = append(commits, c)
	}
	return commits
}

func (s *sharingFixture) startAll() []*testCommit { return s.start(0, 1, 2, 3) }

func (s *sharingFixture) await(c *testCommit) fence.Verdict {
	<-c.done
	if c.verdict == fence.Accepted {
		s.accepted[string(c.record.Value)] = 1
	}
	return c.verdict
}

func (s *sharingFixture) want(verdict fence.Verdict, commits ...*testCommit) {
	s.t.Helper()
	for _, c := range commits {
		if s.await(c) != verdict {
			s.t.Errorf("commit %s: got %v (%v), want %v", c.record.Value, c.verdict, c.err, verdict)
		}
	}
}

// wantShared commits with the Writers, and checks that they need one attempt at one transaction.
func (s *sharingFixture) wantShared(writers ...int) []*testCommit {
	s.t.Helper()
	before := s.net.count(kmsg.TxnOffsetCommit)
	commits := s.start(writers...)
	s.want(fence.Accepted, commits...)
	if n := s.net.count(kmsg.TxnOffsetCommit) - before; n != 1 {
		s.t.Errorf("%d transactions, want 1", n)
	}
	return commits
}

// hold delays requests until the gate opens.
func (s *sharingFixture) hold(key kmsg.Key) *gate {
	g := newGate(s.c, nil, key)
	g.close()
	return g
}

// fail applies a fault to every request of some kinds.
func (s *sharingFixture) fail(fault kfake.Fault, keys ...kmsg.Key) *kfake.FaultHandle {
	fault.Keys = keys
	fault.Count = -1
	return s.c.Fault(fault)
}
