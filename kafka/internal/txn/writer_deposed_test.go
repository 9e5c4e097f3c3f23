package txn

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// An accepted write is never lost. A deposed coordinator that has committed an earlier transaction of the same epoch answers
// EndTxn with success, so its answer must not confirm the commit.
func TestDeposedCoordinatorConfirmsNoCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnFixture(t, Config{}, kfake.MaxVersions(kafkatest.Protocols["version 1"]))
		w, _ := s.writer(1)
		deposed := (s.c.CoordinatorFor(w.txnID) + 1) % 3
		s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.EndTxn}, Err: kerr.NotCoordinator, Count: 1})
		kafkatest.MisleadLookup(s.c, w.txnID, deposed, func() bool { return true })
		s.c.ControlKey(kmsg.EndTxn.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			return r.ResponseKind(), nil, s.c.CurrentNode() == deposed
		})
		s.wantCommitted(w)
	})
}

// A producer may lack the ACL to read its output, so the verdict must not need the log.
func TestCommitAtTheNextCoordinatorIsAccepted(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w, _ := s.writer(1)
		s.moveCoordinatorAtCommit(w)
		denied := s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.TopicAuthorizationFailed, Count: -1})
		verdict, err := w.Write(s.ctx(), &kgo.Record{Topic: "out", Value: []byte("v")})
		denied.Remove()
		s.wantOneCopy(verdict, err)
	})
}

// The tenure ends when the next coordinator has committed the write and opened the empty transaction.
func TestAbortOfReopenedTransactionDeniesNoCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnFixture(t, Config{}, kfake.MaxVersions(kafkatest.Protocols["version 1"]))
		w, g := s.writer(1)
		s.moveCoordinatorAtCommit(w)
		var opened atomic.Int32
		s.c.ControlKey(kmsg.AddOffsetsToTxn.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			opened.Add(1)
			return nil, nil, false
		})
		s.c.ControlKey(kmsg.EndTxn.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			if opened.Load() < 2 || !r.(*kmsg.EndTxnRequest).Commit {
				return nil, nil, false
			}
			s.c.KeepControl()
			g.lose(ownership.ErrClosed)
			resp := r.ResponseKind().(*kmsg.EndTxnResponse)
			resp.ErrorCode = kerr.ConcurrentTransactions.Code
			return resp, nil, true
		})
		s.wantCommitted(w)
	})
}

// The deposed coordinator remembers the previous transaction as open, so it confirms the next one's requests without a write.
func TestDeposedCoordinatorAddsNothingToATransaction(t *testing.T) {
	for _, key := range []kmsg.Key{kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn} {
		t.Run(key.Name(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newTxnFixture(t, Config{}, kfake.MaxVersions(kafkatest.Protocols["version 1"]))
				w, _ := s.writer(1)
				earlier := &kgo.Record{Topic: "out"}
				wantAccepted(t, w, earlier)
				deposed := (s.c.CoordinatorFor(w.txnID) + 1) % 3
				s.c.Fault(kfake.Fault{Keys: []kmsg.Key{key}, Err: kerr.NotCoordinator, Count: 1})
				kafkatest.MisleadLookup(s.c, w.txnID, deposed, func() bool { return true })
				s.c.ControlKey(key.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
					return r.ResponseKind(), nil, s.c.CurrentNode() == deposed
				})
				var commitsOfThatEpoch atomic.Int32
				s.c.ControlKey(kmsg.EndTxn.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
					if end := r.(*kmsg.EndTxnRequest); end.Commit && end.ProducerEpoch == earlier.ProducerEpoch {
						commitsOfThatEpoch.Add(1)
					}
					return nil, nil, false
				})
				s.wantCommitted(w)
				if commitsOfThatEpoch.Load() > 0 {
					t.Error("the transaction was committed, although its coordinator lacks a part of it")
				}
				if len(s.verdict.Texts) > 0 {
					t.Errorf("a move of the coordinator is routine, but was reported: %q", s.verdict.Texts)
				}
			})
		})
	}
}

func (s *txnFixture) moveCoordinatorAtCommit(w *Writer) {
	s.c.ControlKey(kmsg.EndTxn.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		s.c.DropControl()
		s.c.SleepControl(func() { kafkatest.MoveCoordinator(s.c, w.txnID) })
		return nil, nil, false
	})
}

// wantCommitted writes a record, and checks that it survives a takeover.
func (s *txnFixture) wantCommitted(w *Writer) {
	s.t.Helper()
	verdict, err := w.Write(s.ctx(), &kgo.Record{Topic: "out", Value: []byte("v")})
	s.wantOneCopy(verdict, err)
}

func (s *txnFixture) wantOneCopy(verdict fence.Verdict, err error) {
	s.t.Helper()
	s.writer(2)
	if copies := kafkatest.Committed(s.t, s.opts, "out")["v"]; verdict != fence.Accepted || copies != 1 {
		s.t.Errorf("the verdict is %v (%v), and %d copies are committed", verdict, err, copies)
	}
}
