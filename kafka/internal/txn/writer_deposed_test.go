package txn

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership/fence"
)

// DESIGN 8.2: an accepted write is never lost. The deposed coordinator has committed an earlier transaction of the same epoch.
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

func TestCommitAtTheNextCoordinatorIsAccepted(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w, _ := s.writer(1)
		s.c.ControlKey(kmsg.EndTxn.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			s.c.DropControl()
			s.c.SleepControl(func() { kafkatest.MoveCoordinator(s.c, w.txnID) })
			return nil, nil, false
		})
		s.wantCommitted(w)
	})
}

// wantCommitted writes a record, and checks that it survives a takeover.
func (s *txnFixture) wantCommitted(w *Writer) {
	s.t.Helper()
	verdict, err := w.Write(s.ctx(), &kgo.Record{Topic: "out", Value: []byte("v")})
	s.writer(2)
	if copies := kafkatest.Committed(s.t, s.opts, "out")["v"]; verdict != fence.Accepted || copies != 1 {
		s.t.Errorf("the verdict is %v (%v), and %d copies are committed", verdict, err, copies)
	}
}
