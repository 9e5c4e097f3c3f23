package txn

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func firstOffset() *txnclient.Commit {
	return &txnclient.Commit{TopicPartition: txnclient.TopicPartition{Topic: "orders"}, Offset: 1, Epoch: -1}
}

// With version 1, the markers of EndTxn would keep the epoch, so a broker without verification would accept the late write.
func TestAbortAfterUnansweredWriteSendsNoEndTxn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnFixture(t, Config{}, kfake.MaxVersions(kafkatest.Protocols["version 1"]))
		w, _ := s.writer(1)
		s.net.next(kmsg.TxnOffsetCommit, loseAnswer)
		s.wantCommitted(w)
		if sent := s.net.count(kmsg.TxnOffsetCommit); sent != 2 {
			t.Fatalf("the offsets were sent %d times, want once in each of two transactions", sent)
		}
		if sent := s.net.count(kmsg.EndTxn); sent != 1 {
			t.Errorf("EndTxn was sent %d times, want only the commit of the second transaction", sent)
		}

		w, _ = s.writer(3)
		s.net.next(kmsg.TxnOffsetCommit, loseAnswer)
		_, err := w.Commit(s.ctx(), nil, firstOffset())
		testutil.Must(t, err)
		if sent := s.net.count(kmsg.EndTxn); sent != 2 {
			t.Errorf("EndTxn was sent %d times after a write without records, want only the two commits", sent)
		}
	})
}

func TestFencingAbortKeepsTheSuccessorsTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnFixture(t, Config{}, kfake.MaxVersions(kafkatest.Protocols["version 1"]))
		successor := s.newFence(Config{}).client
		w, g := s.writer(1)
		s.net.next(kmsg.Produce, slices.Repeat([]loss{loseRequest}, 1000)...)
		verdict := make(chan fence.Verdict)
		go func() {
			v, _ := w.Write(s.ctx(), text("old")...)
			verdict <- v
		}()
		testutil.Until(t, time.Minute, "a Produce request is lost", func() bool { return s.net.count(kmsg.Produce) > 0 })

		id, err := successor.InitProducer(s.ctx(), txnclient.ProducerID{TxnID: w.txnID, ID: -1, Epoch: -1}, time.Minute)
		testutil.Must(t, err)
		_, err = successor.AddGroup(s.ctx(), id, s.live())
		testutil.Must(t, err)
		g.lose(ownership.ErrExpired)
		if v := <-verdict; v != fence.Stale {
			t.Errorf("the former owner's write is %v, want stale", v)
		}
		_, _, err = successor.EndTxn(s.ctx(), id, true)
		testutil.Must(t, err)
	})
}

// The transaction has no records, and the coordinator has never opened it. So no abort uses up an epoch, and the successor gets the next.
func TestAbortOfUnopenedTransactionKeepsTheSuccessorsEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnFixture(t, Config{}, kfake.MaxVersions(kafkatest.Protocols["version 1"]))
		successor := s.newFence(Config{}).client
		w, _ := s.writer(1)
		id, err := successor.InitProducer(s.ctx(), txnclient.ProducerID{TxnID: w.txnID, ID: -1, Epoch: -1}, time.Minute)
		testutil.Must(t, err)

		// The refusals hit the write's request, its retry, and the first request of a fencing abort.
		refusal := s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.AddOffsetsToTxn}, Err: kerr.GroupAuthorizationFailed, Count: 3})
		s.net.next(kmsg.AddOffsetsToTxn, loseAnswer)
		s.net.next(kmsg.InitProducerID, loseAnswer)
		if v, err := w.Commit(s.ctx(), nil, firstOffset()); v != fence.NotApplied {
			t.Errorf("the former owner's commit is %v (%v), want not applied", v, err)
		}
		refusal.Remove()
		if _, err := successor.AddGroup(s.ctx(), id, s.live()); err != nil {
			t.Errorf("the successor has lost its epoch: %v", err)
		}
	})
}
