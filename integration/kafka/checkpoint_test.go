//go:build linux

package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

func storeCheckpoint(t *testing.T, w *kafka.Writer, checkpoint string) {
	t.Helper()
	_, err := w.WriteCheckpoint(minute(t), checkpoint)
	testutil.Must(t, err)
}

func wantCheckpoint(t *testing.T, w *kafka.Writer, want string, wantErr error) {
	t.Helper()
	if got, err := w.Checkpoint(minute(t)); got != want || !errors.Is(err, wantErr) {
		t.Fatalf("the checkpoint is %q, %v; want %q, %v", got, err, want, wantErr)
	}
}

func queueWithDefaults(c *kafka.Config) { c.Topics, c.Timing = nil, ownership.Timing{} }

func TestCheckpoints(t *testing.T) {
	for _, mode := range []string{"queue", "slots"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			b := newBed(t, 1)
			change := queueWithDefaults
			if mode == "slots" {
				change = b.withSlots(t, 1)
			}
			leave := func() {}
			nextOwner := func() *kafka.Writer {
				leave()
				p := b.process(t, unique("owner"), newJudge(t), change)
				tenure, w := takeOver(t, p.Ownership, "relay")
				leave = func() { testutil.Must(t, errors.Join(tenure.Release(minute(t)), p.Close(minute(t)))) }
				return w
			}
			topic := b.cfg.Group + "-checkpoints"
			w := nextOwner()
			wantCheckpoint(t, w, "", nil)
			storeCheckpoint(t, w, "1")

			// The last stable offset stays below the second checkpoint.
			blocker := b.client(t, kgo.TransactionalID(unique("blocker")), kgo.DefaultProduceTopic(topic), kgo.TransactionTimeout(5*time.Minute))
			testutil.Must(t, blocker.BeginTransaction())
			testutil.Must(t, blocker.ProduceSync(minute(t), kgo.KeyStringRecord("other", "1:x")).FirstErr())
			storeCheckpoint(t, w, "2")
			w = nextOwner()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if got, err := w.Checkpoint(ctx); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("behind an open transaction: %q, %v", got, err)
			}
			testutil.Must(t, blocker.EndTransaction(minute(t), kgo.TryAbort))
			wantCheckpoint(t, w, "2", nil)

			cluster.DeleteTopic(t, topic, b.opts...)
			wantCheckpoint(t, w, "", kafka.ErrCheckpointLost)
			w = nextOwner()
			wantCheckpoint(t, w, "", kafka.ErrCheckpointLost)
			storeCheckpoint(t, w, "3")
			wantCheckpoint(t, w, "3", nil)
		})
	}
}

// Each owner of a shard continues its count, with one write at the start and one during the drain.
func TestCheckpointsOfShards(t *testing.T) {
	testutil.FullOnly(t)
	b := newBed(t, 1)
	size := testutil.Sized(8, 100)
	var started, written atomic.Int64
	join := func(owner string) *shard.Member {
		cfg := b.cfg
		cfg.Owner = owner
		cfg.Topics = nil
		cfg.Timing = ownership.Timing{Drain: time.Minute}
		backend, err := kafka.Shards(cfg, b.opts...)
		testutil.Must(t, err)
		m, err := shard.Join(minute(t), backend, shard.Config{Name: "set", Size: size}, func(ctx context.Context, _ int, tenure *ownership.Tenure) error {
			w, err := kafka.TakeOverShard(ctx, backend, tenure)
			if err != nil {
				return err
			}
			if err := b.countOn(tenure.CommitContext(), w, &written); err != nil {
				return err
			}
			started.Add(1)
			<-ctx.Done()
			return b.countOn(tenure.CommitContext(), w, &written)
		})
		testutil.Must(t, err)
		t.Cleanup(func() { _ = m.Close(context.Background()) })
		return m
	}
	awaitStarts := func(n int) {
		testutil.Until(t, 2*time.Minute, fmt.Sprint(n, " starts"), func() bool { return started.Load() >= int64(n) })
	}
	first := join("a")
	awaitStarts(size)
	second := join("b")
	awaitStarts(size * 3 / 2)
	testutil.Must(t, first.Close(minute(t)))
	awaitStarts(size * 2)
	testutil.Must(t, second.Close(minute(t)))
	values := b.decided(t, b.topic(), 0)
	if len(values) < 4*size || int64(len(values)) != written.Load() {
		t.Errorf("%d distinct values for %d writes of %d shards", len(values), written.Load(), size)
	}
}

func (b *bed) countOn(ctx context.Context, w *kafka.Writer, written *atomic.Int64) error {
	checkpoint, err := w.Checkpoint(ctx)
	if err != nil {
		return err
	}
	n, _ := strconv.Atoi(checkpoint) // The first is empty.
	record := &kgo.Record{Topic: b.topic(), Value: fmt.Append(nil, w.Stamp().Resource, "#", n)}
	if _, err = w.WriteCheckpoint(ctx, strconv.Itoa(n+1), record); err == nil {
		written.Add(1)
	}
	return err
}

func testCheckpointsNameTheirACLs(t *testing.T, c *cluster.Cluster) {
	r := newRestrictedWorker(t, c)
	r.grantRole("")
	own, err := kafka.New(minute(t), r.cfg, kgo.SeedBrokers(c.Addresses()...), login(r.group, r.group))
	testutil.Must(t, err)
	t.Cleanup(func() { _ = own.Close(context.Background()) })
	_, w := takeOver(t, own, r.slot(0))
	topic := r.group + "-checkpoints"
	wantRefusal := func(texts ...string) {
		t.Helper()
		_, err := w.WriteCheckpoint(minute(t), "1")
		tells(t, err, texts...)
		wantCheckpoint(t, w, "", ownership.ErrRecoverable)
	}
	wantRefusal("Read on topic " + topic)
	for _, operation := range []kadm.ACLOperation{kadm.OpRead, kadm.OpWrite} {
		r.allow(kadm.NewACLs().Topics(topic).Operations(operation).ResourcePatternType(kadm.ACLPatternLiteral))
	}
	wantRefusal("Create on topic "+topic, "cleanup.policy=compact")
	r.createTopic(t, topic, 1, 1, map[string]*string{"cleanup.policy": new("compact")})
	storeCheckpoint(t, w, "1")
	wantCheckpoint(t, w, "1", nil)
}
