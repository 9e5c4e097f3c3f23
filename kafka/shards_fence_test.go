package kafka

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

func TestShardsShareAFenceUntilTheirDrainEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 64
		w := newWorld(t, 1)
		run := func(owner string, use func(context.Context, *Writer) error) {
			var network kafkatest.Link
			var started atomic.Int32
			backend := w.shards(owner, nil, kgo.Dialer(network.Dialer(w.Dial)))
			m, err := shard.Join(w.Ctx(), backend, shard.Config{Name: "set", Size: size}, func(ctx context.Context, _ int, tenure *ownership.Tenure) error {
				writer, err := TakeOverShard(ctx, backend, tenure)
				if err != nil {
					return err
				}
				started.Add(1)
				<-ctx.Done()
				time.Sleep(time.Second)
				if err := use(tenure.CommitContext(), writer); err != nil {
					t.Error(err)
				}
				return nil
			})
			testutil.Must(t, err)
			w.Until("all shards have a Writer", func() bool { return started.Load() == size })
			testutil.Must(t, m.Close(w.Ctx()))
			w.Until("all connections are closed", func() bool { return network.Open() == 0 })
		}
		var fullReads atomic.Int32
		w.onCheckpointFetch(func(p *kmsg.FetchRequestTopicPartition) error {
			if p.FetchOffset == 0 {
				fullReads.Add(1)
			}
			return nil
		})
		run("a", storeOwnName)
		run("b", checkOwnName)
		if fullReads.Load() != 1 {
			t.Errorf("the topic was read %d times", fullReads.Load())
		}
	})
}

func TestTakeOverShardRefusesOtherTenures(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		backend := w.shards("a", nil)
		lock := w.start("a").acquire("lock")
		type otherBackend struct{ shard.Backend }
		for _, other := range []shard.Backend{nil, otherBackend{}} {
			_, err := TakeOverShard(w.Ctx(), other, lock)
			kafkatest.WantFaults(t, err, "must come from kafka.Shards")
		}
		_, err := TakeOverShard(w.Ctx(), backend, nil)
		kafkatest.WantFaults(t, err, "must not be nil")
		_, err = TakeOverShard(w.Ctx(), backend, lock)
		kafkatest.WantFaults(t, err, "a shard of this backend")
		w.release(lock)
		if _, err = TakeOverShard(w.Ctx(), backend, lock); !errors.Is(err, ownership.ErrReleased) {
			t.Errorf("after the release: %v", err)
		}
	})
}
