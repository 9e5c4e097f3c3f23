package txn

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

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
