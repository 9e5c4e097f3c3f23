package worker_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/worker"
	"github.com/tenure-go/tenure/ownership/fence"
)

// world is a cluster with the claims topic of the group that its workers join.
type world struct {
	*kafkatest.World
	cfg kafka.Config
}

// newWorld starts three brokers with the claims topic, and the topic "work".
func newWorld(t testing.TB, partitions int, opts ...kfake.Opt) *world {
	t.Helper()
	w := &world{World: kafkatest.NewWorld(t, partitions, opts...)}
	w.cfg = kafka.Config{Group: "g", Topics: []string{"work"}, Owner: "o"}
	w.cfg.Timing.Drain = 5 * time.Second
	testutil.Must(t, kafka.CreateClaimsTopic(w.Ctx(), w.cfg, w.Opts(w.Dial)...))
	return w
}

// testWorker is one worker process.
type testWorker struct {
	*kafka.Worker
	w    *world
	node *kafkatest.Process
}

// startWorker starts a worker process.
func (w *world) startWorker(name string, change func(*kafka.WorkerConfig), opts ...kgo.Opt) *testWorker {
	w.T.Helper()
	node := kafkatest.NewProcess(name)
	cfg := kafka.WorkerConfig{Config: w.cfg}
	cfg.Owner = name
	change(&cfg)
	cfg.Hooks = append(cfg.Hooks, node)
	started, err := kafka.NewWorker(w.Ctx(), cfg, append(w.WorkerOpts(node), opts...)...)
	testutil.Must(w.T, err)
	node.CloseAfterTest(w.T, time.Minute, started.Close)
	return &testWorker{Worker: started, w: w, node: node}
}

func startAt(ctx context.Context, p *kafka.Partition, offset int64) error {
	return p.StartAtEpoch(ctx, kgo.EpochOffset{Epoch: -1, Offset: offset})
}

func probe(p *kafka.Partition) worker.Probe { return worker.ProbeOf((*worker.Partition)(p)) }

// partitionSet remembers the last Partition that Work has got for each number.
type partitionSet struct{ byID sync.Map }

func (s *partitionSet) add(p *kafka.Partition) { s.byID.Store(p.ID(), probe(p)) }

func (s *partitionSet) await(w *world, id int32) worker.Probe {
	w.T.Helper()
	var found any
	w.Until("Work is called", func() (ok bool) {
		found, ok = s.byID.Load(id)
		return ok
	})
	return found.(worker.Probe)
}

// untilCommitted waits until every partition's offset is at least at.
func (w *world) untilCommitted(partitions int, at int64) {
	w.T.Helper()
	for range 1000 {
		found, all := w.offsets(), true
		for p := range int32(partitions) {
			all = all && found[p] >= at
		}
		if all {
			return
		}
		time.Sleep(time.Second)
	}
	w.T.Fatal("waited in vain for the offsets")
}

// offsets returns the group's committed offsets.
func (w *world) offsets() map[int32]int64 {
	w.T.Helper()
	cl, err := kgo.NewClient(w.Opts(w.Net.DialContext)...)
	if err != nil {
		w.T.Fatal(err)
	}
	defer cl.Close()
	got, err := kadm.NewClient(cl).FetchOffsets(w.Ctx(), w.cfg.Group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		w.T.Fatal(err)
	}
	found := map[int32]int64{}
	got.Each(func(o kadm.OffsetResponse) {
		if o.Topic == "work" {
			found[o.Partition] = o.At
		}
	})
	return found
}

// deliveries counts how often each record was worked on, and looks that no partition is
// worked on twice at once.
type deliveries struct {
	mu     sync.Mutex
	counts map[string]int
	faults []string
	at     map[int32]int
}

func newDeliveries() *deliveries { return &deliveries{counts: map[string]int{}, at: map[int32]int{}} }

func (y *deliveries) add(records ...*kgo.Record) {
	y.mu.Lock()
	defer y.mu.Unlock()
	for _, r := range records {
		y.counts[string(r.Value)]++
	}
}

func (y *deliveries) len() int {
	y.mu.Lock()
	defer y.mu.Unlock()
	return len(y.counts)
}

// wantOnce checks that n records were delivered, each once.
func (y *deliveries) wantOnce(t *testing.T, n int) {
	t.Helper()
	y.mu.Lock()
	defer y.mu.Unlock()
	total := 0
	for _, count := range y.counts {
		total += count
	}
	if total != n || len(y.counts) != n {
		t.Errorf("%d deliveries of %d records, want %d", total, len(y.counts), n)
	}
}

func (y *deliveries) enter(p int32) (leave func()) {
	y.mu.Lock()
	defer y.mu.Unlock()
	if y.at[p]++; y.at[p] > 1 {
		y.faults = append(y.faults, fmt.Sprintf("partition %d is worked on %d times at once", p, y.at[p]))
	}
	return func() {
		y.mu.Lock()
		defer y.mu.Unlock()
		y.at[p]--
	}
}

// each counts, commits, and goes on.
func (y *deliveries) each(ctx context.Context, p *kafka.Partition) error {
	defer y.enter(p.ID())()
	for {
		batch, err := p.Next(ctx)
		if err != nil {
			return err
		}
		y.add(batch...)
		if v, err := p.Commit(ctx, batch[len(batch)-1]); v != fence.Accepted {
			return err
		}
	}
}
