package worker_test

import (
	"context"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/worker"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
	"github.com/tenure-go/tenure/ownership/shard/shardhttp"
)

var _ shardhttp.Member[*kafka.State] = (*kafka.Reader)(nil)

func (h *testWorker) reader() *kafka.Reader { return h.Reader(kgo.StickyKeyPartitioner(nil)) }

func readKey(r *kafka.Reader, key string) (value string, _ error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	err := r.Do(ctx, r.ShardOf(key), func(_ context.Context, s *kafka.State) error {
		value = string(s.Get([]byte(key)))
		return nil
	})
	return value, err
}

func (w *world) awaitRead(r *kafka.Reader, key, want string) {
	w.T.Helper()
	w.Until("a read succeeds", func() bool {
		value, err := readKey(r, key)
		if err == nil && value != want {
			w.T.Errorf("%s has the value %q, want %q", key, value, want)
		}
		return err == nil
	})
}

func (w *world) wantNoRead(r *kafka.Reader, want error) {
	w.T.Helper()
	if value, err := readKey(r, "a"); !errors.Is(err, want) {
		w.T.Errorf("the read returns %q, %v; want %v", value, err, want)
	}
}

func TestAnyReplicaFindsAKey(t *testing.T) {
	withState(t, 4, func(t *testing.T, w *world) {
		readers := map[string]*kafka.Reader{}
		for _, name := range []string{"a", "b"} {
			worker := w.startHandler(name, concatenate, stateful, joined, func(c *kafka.WorkerConfig) { c.Address = name + ":80" })
			readers[name+":80"] = worker.Reader(kgo.UniformBytesPartitioner(64<<10, true, true, nil))
		}
		keys := strings.Split("abcdefghijkl", "")
		for _, key := range keys {
			testutil.Must(t, w.Client().ProduceSync(w.Ctx(), aged("xtra", 0, key+"="+key)).FirstErr())
		}
		time.Sleep(30 * time.Second)
		forwards := 0
		for _, key := range keys {
			for _, r := range readers {
				value, err := readKey(r, key)
				if other, ok := errors.AsType[*shard.NotOwnerError](err); ok {
					forwards++
					value, err = readKey(readers[other.Address], key)
				}
				if value != key || err != nil {
					t.Errorf("%s has the value %q: %v", key, value, err)
				}
			}
		}
		if forwards != len(keys) {
			t.Errorf("%d forwards", forwards)
		}
	})
}

func TestReadShowsOnlyCommittedState(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.buildState()
		w.Send("work", 0, "slow=1 a=3")
		r := w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			if string(r.Key) == "slow" {
				time.Sleep(10 * time.Second)
			}
			return concatenate(ctx, r)
		}, stateful, concurrently).reader()
		w.awaitRead(r, "b", "1")
		time.Sleep(5 * time.Second)
		w.awaitRead(r, "a", "12")
		w.wantOutput(builtOutput + "slow=1 a=123")
		err := r.Do(t.Context(), 0, func(_ context.Context, s *kafka.State) error {
			s.Put([]byte("a"), nil)
			return nil
		})
		kafkatest.WantFaults(t, err, "kafka.State")
		w.awaitRead(r, "a", "123")
	})
}

func TestMismatchedStateIsNotRead(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.buildState()
		w.Send("state", 0, "a=foreign")
		r := w.startHandler("a", concatenate, stateful).reader()
		w.operator().awaitChange(sinkctl.StateMismatch)
		w.wantNoRead(r, shard.ErrUnavailable)
	})
}

func TestAddedPartitionsStopReads(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.buildState()
		r := w.startHandler("a", concatenate, stateful).reader()
		w.awaitRead(r, "a", "12")
		_, err := w.Admin().UpdatePartitions(w.Ctx(), 2, "work")
		testutil.Must(t, err)
		time.Sleep(10 * time.Second)
		w.wantNoRead(r, worker.ErrLayoutChanged)
	})
}

func TestReaderRefusesBadInput(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		a := w.startHandler("a", concatenate, stateful)
		for _, partitioner := range []kgo.Partitioner{nil, kgo.RoundRobinPartitioner(), kgo.ManualPartitioner(), kgo.LeastBackupPartitioner()} {
			w.wantNoRead(a.Reader(partitioner), worker.ErrPartitioner)
		}
		a.awaitReport("kgo.StickyKeyPartitioner")
		kafkatest.WantFaults(t, a.reader().Do(t.Context(), 1, nil), "partition")
		a.stop()
		if _, err := a.reader().Await(t.Context(), 0, math.MaxInt64); !errors.Is(err, ownership.ErrClosed) {
			t.Errorf("Await returns %v after Close", err)
		}
		_, err := readKey(w.startHandler("b", kafkatest.CopyPair).reader(), "a")
		kafkatest.WantFaults(t, err, "WorkerConfig.StateTopic")
	})
}
