package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/shardset/shardtest"
	"github.com/tenure-go/tenure/ownership"
)

// startCountingWorker starts a Worker that adds its running partitions to running. crash cuts it off and stops it.
func (w *world) startCountingWorker(owner string, running *atomic.Int32) (crash func()) {
	w.t.Helper()
	var network link
	cfg := WorkerConfig{Config: w.cfg, Work: func(ctx context.Context, _ *Partition) error {
		running.Add(1)
		defer running.Add(-1)
		<-ctx.Done()
		return nil
	}}
	cfg.Owner = owner
	worker, err := NewWorker(w.ctx(), cfg, w.opts(network.dialer(w.dial))...)
	if err != nil {
		w.t.Fatal(err)
	}
	crash = func() {
		network.cut()
		_ = worker.Close(ctxutil.Cancelled)
	}
	w.t.Cleanup(crash)
	return crash
}

func TestWorkerInACrashLoopStaysOutOfTheGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 12
		w := newWorld(t, partitions)
		var healthy, looping atomic.Int32
		for i := range 3 {
			w.startCountingWorker(fmt.Sprint("healthy", i), &healthy)
			time.Sleep(10 * time.Second)
		}
		out := 0 // partition-seconds
		for range 20 {
			crash := w.startCountingWorker("looping", &looping)
			for second := range 5 {
				if second == 4 {
					crash()
				}
				time.Sleep(time.Second)
				out += partitions - int(healthy.Load()+looping.Load())
			}
		}
		if limit := partitions / 4 * 20; out > limit || healthy.Load() != partitions {
			t.Errorf("%d partition-seconds were lost, want at most %d; the healthy members have %d partitions", out, limit, healthy.Load())
		}
		w.startCountingWorker("looping", &looping)
		w.until("the repaired worker has its share", func() bool { return looping.Load() == partitions/4 })
	})
}

func TestShardDrainWithoutBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		ledger := shardtest.NewLedger(t)
		var network link
		a := w.joinShards("a", 4, ledger.Work, kgo.Dialer(network.dialer(w.dial)))
		w.until("the shards run", func() bool { return ledger.Counts()["a"] == 4 })
		network.cut()
		if err := a.Drain(w.ctx()); !errors.Is(err, ownership.ErrUnknown) || errors.Is(err, ownership.ErrDraining) {
			t.Errorf("Drain: %v", err)
		}
	})
}

// A crashed member delays every rebalance. The shards of a draining member must keep running meanwhile.
func TestShardDrainBesideACrashedMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		ledger := shardtest.NewLedger(t)
		var network link
		w.joinShards("a", 6, ledger.Work)
		leaver := w.joinShards("leaver", 6, ledger.Work)
		w.joinShards("crashed", 6, ledger.Work, kgo.Dialer(network.dialer(w.dial)))
		w.until("the set is balanced", func() bool { return ledger.Counts()["crashed"] == 2 && ledger.Counts()["leaver"] == 2 })
		network.cut()
		drained := make(chan error, 1)
		go func() { drained <- leaver.Drain(w.ctx()) }()
		var out time.Duration
		const step = 10 * time.Millisecond
		for ledger.Counts()["a"] != 6 {
			if ledger.Counts()["leaver"] == 0 {
				out += step
			}
			time.Sleep(step)
		}
		if err := <-drained; err != nil || out > 200*time.Millisecond {
			t.Errorf("the shards were out for %v; Drain: %v", out, err)
		}
	})
}
