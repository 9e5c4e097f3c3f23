package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/shardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

func (w *world) shards(owner string, hooks ownership.Hooks, opts ...kgo.Opt) shard.Backend {
	w.T.Helper()
	backend, err := Shards(Config{Owner: owner, Hooks: hooks}, append(w.Opts(w.Dial), opts...)...)
	if err != nil {
		w.T.Fatal(err)
	}
	return backend
}

func (w *world) joinShards(owner string, size int, work shard.Work, opts ...kgo.Opt) *shard.Member {
	w.T.Helper()
	m, err := shard.Join(w.Ctx(), w.shards(owner, nil, opts...), shard.Config{Name: "set", Size: size, Address: owner + ":80"}, work)
	if err != nil {
		w.T.Fatal(err)
	}
	w.T.Cleanup(func() { _ = m.Close(context.Background()) })
	return m
}

func TestShardConformance(t *testing.T) {
	shardtest.Run(t, func(t *testing.T, test func(*testing.T, shardtest.Open)) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1)
			test(t, func(owner string, hooks ownership.Hooks) shard.Backend { return w.shards(owner, hooks) })
		})
	})
}

func TestShardOptionsAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		var count requestCount
		cfg := shard.Config{Name: "set", Size: maxSlots + 1, Weight: 2, MaxShards: 3, MaxMoves: 4}
		_, err := shard.Join(w.Ctx(), w.shards("a", nil, kgo.WithHooks(&count)), cfg, shardtest.NewLedger(t).Work)
		kafkatest.WantFaults(t, err, "Size is 10001", "Weight is 2", "MaxShards is 3", "MaxMoves is 4")
		if sent := count.take(); len(sent) > 0 {
			t.Errorf("sent %v", sent)
		}
		_, err = Shards(Config{Slots: 3}, kgo.InstanceID("i"))
		kafkatest.WantFaults(t, err, "Slots", "InstanceID")
	})
}

func TestMembersThatStartTogetherMoveShardsOnce(t *testing.T) {
	testutil.SkipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		w, ledger := newWorld(t, 1), shardtest.NewLedger(t)
		w.joinShards("first", 256, ledger.Work)
		time.Sleep(10 * time.Second)
		for i := range 7 {
			w.joinShards(fmt.Sprint("m", i), 256, ledger.Work)
			time.Sleep(250 * time.Millisecond)
		}
		w.Until("the set is balanced", func() bool {
			return slices.Equal(slices.Collect(maps.Values(ledger.Counts())), slices.Repeat([]int{32}, 8))
		})
		if moves := ledger.Grants() - 256; moves != 7*32 {
			t.Errorf("%d moves, want %d", moves, 7*32)
		}
	})
}

func TestIdleShardMemberCost(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, size := range []int{64, maxSlots} {
		if raceDetector && size > 64 { // The race detector is slow.
			size = 1000
		}
		synctest.Test(t, func(t *testing.T) {
			w, ledger := newWorld(t, 1), shardtest.NewLedger(t)
			var count requestCount
			w.joinShards("a", size, ledger.Work, kgo.WithHooks(&count))
			time.Sleep(10 * time.Second)
			count.take()
			time.Sleep(30 * time.Second)
			total := 0
			for _, n := range count.take() {
				total += n
			}
			if t.Logf("%d shards: %d requests in 30 s", size, total); total > 5*30 || ledger.Grants() != size {
				t.Errorf("%d requests, %d grants", total, ledger.Grants())
			}
		})
	}
}

// Work that ignores a lost tenure delays the next run of its shard. Work that releases its tenure runs again.
func TestShardRunsOnceAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		var network kafkatest.Link
		var runs, running atomic.Int32
		w.joinShards("a", 1, func(ctx context.Context, _ int, x *ownership.Tenure) error {
			if running.Add(1) > 1 {
				t.Error("the shard runs twice")
			}
			defer running.Add(-1)
			switch runs.Add(1) {
			case 1:
				network.Cut()
				time.Sleep(17 * time.Second) // The session has expired, but the work does not count as stalled yet.
				network.Heal()
				time.Sleep(time.Minute)
			case 2:
				_ = x.Release(ctx)
			}
			return nil
		}, kgo.Dialer(network.Dialer(w.Dial)))
		time.Sleep(2 * time.Minute)
		w.Until("the third run", func() bool { return runs.Load() == 3 })
	})
}

func TestJoinWaitsForAFrozenCoordinator(t *testing.T) {
	for frozen, wantJoin := range map[time.Duration]bool{14 * time.Second: true, time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1)
			began := time.Now()
			w.Cluster.ControlKey(int16(kmsg.DescribeGroups), func(kmsg.Request) (kmsg.Response, error, bool) {
				w.Cluster.KeepControl()
				return nil, nil, time.Since(began) < frozen // A handled request without a response gets no answer.
			})
			m, err := shard.Join(t.Context(), w.shards("a", nil), shard.Config{Name: "set", Size: 1}, shardtest.NewLedger(t).Work)
			if err == nil {
				defer m.Close(context.Background())
			}
			if (err == nil) != wantJoin || errors.Is(err, context.DeadlineExceeded) || time.Since(began) > time.Minute {
				t.Errorf("frozen for %v: Join returned %v after %v", frozen, err, time.Since(began))
			}
		})
	}
}
