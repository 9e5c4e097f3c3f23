package kafka

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/shardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

func TestShardDrainWithoutBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		ledger := shardtest.NewLedger(t)
		var network kafkatest.Link
		a := w.joinShards("a", 4, ledger.Work, kgo.Dialer(network.Dialer(w.Dial)))
		w.Until("the shards run", func() bool { return ledger.Counts()["a"] == 4 })
		network.Cut()
		if err := a.Drain(w.Ctx()); !errors.Is(err, ownership.ErrUnknown) || errors.Is(err, ownership.ErrDraining) {
			t.Errorf("Drain: %v", err)
		}
	})
}

// A crashed member delays every rebalance. The shards of a draining member must keep running meanwhile.
func TestShardDrainBesideACrashedMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		ledger := shardtest.NewLedger(t)
		var network kafkatest.Link
		w.joinShards("a", 6, ledger.Work)
		leaver := w.joinShards("leaver", 6, ledger.Work)
		w.joinShards("crashed", 6, ledger.Work, kgo.Dialer(network.Dialer(w.Dial)))
		w.Until("the set is balanced", func() bool { return ledger.Counts()["crashed"] == 2 && ledger.Counts()["leaver"] == 2 })
		network.Cut()
		wantQuickDrain(w, leaver, ledger, func() bool { return ledger.Counts()["a"] == 6 })
	})
}

// In a deploy, a member drains while the others wait for further members before they give shards to a new one.
func TestShardDrainBesideANewMember(t *testing.T) {
	testutil.SkipIfShort(t)
	for delay := time.Duration(0); delay < 1500*time.Millisecond; delay += 300 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1)
			ledger := shardtest.NewLedger(t)
			w.joinShards("a", 12, ledger.Work)
			leaver := w.joinShards("leaver", 12, ledger.Work)
			w.Until("the set is balanced", func() bool { return ledger.Counts()["leaver"] == 6 })
			w.joinShards("new", 12, ledger.Work)
			time.Sleep(delay)
			wantQuickDrain(w, leaver, ledger, func() bool {
				counts := ledger.Counts()
				return counts["a"]+counts["new"] == 12
			})
		})
	}
}

// wantQuickDrain drains a member, and checks for how long its shards are out before done is true.
func wantQuickDrain(w *world, leaver *shard.Member, ledger *shardtest.Ledger, done func() bool) {
	w.T.Helper()
	drained := make(chan error, 1)
	go func() { drained <- leaver.Drain(w.Ctx()) }()
	var out time.Duration
	const step = 10 * time.Millisecond
	for ; !done() && out < time.Minute; time.Sleep(step) {
		if ledger.Counts()["leaver"] == 0 {
			out += step
		}
	}
	if err := <-drained; err != nil || out > time.Second { // kgo can back off once or twice.
		w.T.Errorf("the shards were out for %v; Drain: %v", out, err)
	}
}
