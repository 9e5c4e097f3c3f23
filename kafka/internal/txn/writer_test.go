package txn

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// What is written can be read as committed, as it was written.
func TestWriteIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression()} {
			s := newTxnFixture(t, Config{Compression: []kgo.CompressionCodec{codec}, MaxBatchBytes: 2000, Partitioner: kgo.ManualPartitioner()})
			w, _ := s.writer(1)
			var records []*kgo.Record
			when := time.UnixMilli(1_700_000_000_000)
			for i := range 200 {
				r := &kgo.Record{Topic: "out", Partition: int32(i % 3), Key: fmt.Append(nil, "k", i), Value: []byte(strings.Repeat("v", i)), Timestamp: when.Add(time.Duration(100-i) * time.Second)}
				for h := range i % 4 {
					r.Headers = append(r.Headers, kgo.RecordHeader{Key: fmt.Sprint("h", h), Value: fmt.Append(nil, i)})
				}
				switch i {
				case 7:
					r.Key, r.Value = nil, nil
				case 8:
					r.Key, r.Value, r.Headers = []byte{}, []byte{}, []kgo.RecordHeader{{Key: "", Value: nil}}
				}
				records = append(records, r)
			}
			for range 2 { // sequences go on
				if v, err := w.Write(testContext(t), records...); v != fence.Accepted || err != nil {
					t.Fatal(v, err)
				}
			}
			cl, err := kgo.NewClient(append(s.opts, kgo.ConsumeTopics("out"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
			if err != nil {
				t.Fatal(err)
			}
			defer cl.Close()
			got := map[string]*kgo.Record{}
			for n := 0; n < 400; {
				for _, r := range cl.PollFetches(testContext(t)).Records() {
					n++
					got[fmt.Sprint(r.Partition, "@", r.Offset)] = r
				}
			}
			for i, r := range records {
				g := got[fmt.Sprint(r.Partition, "@", r.Offset)]
				if g == nil {
					t.Fatalf("record %d is not where it was said to be: %d@%d", i, r.Partition, r.Offset)
				}
				if string(g.Key) != string(r.Key) || (g.Key == nil) != (r.Key == nil) || string(g.Value) != string(r.Value) || (g.Value == nil) != (r.Value == nil) ||
					!g.Timestamp.Equal(r.Timestamp) || fmt.Sprint(g.Headers) != fmt.Sprint(r.Headers) {
					t.Errorf("record %d: got %+v, want %+v", i, g, r)
				}
			}
		}
	})
}

// Records without a key go to one partition in a transaction, and to all of them in time.
func TestKeylessRecordsSpread(t *testing.T) {
	for name, p := range map[string]kgo.Partitioner{"default": nil, "least backup": kgo.LeastBackupPartitioner(), "kgo's default": kgo.UniformBytesPartitioner(100, true, true, nil)} {
		t.Run(name, func(t *testing.T) { testKeyless(t, p) })
	}
}

func testKeyless(t *testing.T, p kgo.Partitioner) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnFixture(t, Config{Partitioner: p})
		w, _ := s.writer(1)
		seen := map[int32]int{}
		for range 100 {
			records := text("a", "b")
			if v, err := w.Write(testContext(t), records...); v != fence.Accepted {
				t.Fatal(v, err)
			}
			if p == nil && records[0].Partition != records[1].Partition {
				t.Fatal("two records of a transaction are in two partitions")
			}
			seen[records[0].Partition]++
		}
		if len(seen) != 4 {
			t.Errorf("of 4 partitions these have transactions: %v", seen)
		}
	})
}

// Many writers share transactions, and each has a verdict.
func TestWritesShareTransactions(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w, _ := s.writer(1)
		var ends atomic.Int32
		s.c.ControlKey(int16(kmsg.EndTxn), func(kmsg.Request) (kmsg.Response, error, bool) {
			s.c.KeepControl()
			s.c.SleepControl(func() { time.Sleep(5 * time.Millisecond) }) // meanwhile all others are queued
			ends.Add(1)
			return nil, nil, false
		})
		want := map[string]int{}
		var all sync.WaitGroup
		for i := range 50 {
			want[fmt.Sprint(i)] = 4
			all.Go(func() {
				for range 4 {
					if v, err := w.Write(testContext(t), text(fmt.Sprint(i))...); v != fence.Accepted {
						t.Error(v, err)
					}
				}
			})
		}
		all.Wait()
		if got := s.committed("out"); !maps.Equal(got, want) {
			t.Errorf("got %v", got)
		}
		if n := ends.Load(); n > 20 || n == 0 {
			t.Errorf("200 writes took %d transactions", n)
		}
	})
}

// A tenure is in doubt and proven again before anybody has looked: what was queued is not
// sent, and its caller is told so, not that all is well.
func TestBriefSuspectDropsQueuedWrites(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w, g := s.writer(1)
		reached, release := make(chan struct{}), make(chan struct{})
		s.c.ControlKey(int16(kmsg.EndTxn), func(kmsg.Request) (kmsg.Response, error, bool) {
			s.c.DropControl()
			close(reached)
			s.c.SleepControl(func() { <-release }) // the first write is on its way
			return nil, nil, false
		})
		var first, second sync.WaitGroup
		first.Go(func() { _, _ = w.Write(testContext(t), text("first")...) })
		<-reached
		second.Go(func() {
			if v, err := w.Write(testContext(t), text("second")...); v != fence.NotApplied || !errors.Is(err, ownership.ErrSuspect) {
				t.Errorf("%v, %v; want to hear that it was not sent, and why", v, err)
			}
		})
		for w.stats().Queued == 0 {
			time.Sleep(time.Millisecond)
		}
		w.queue.Inspect(func(groupcommit.Stats) { // holds the queue's lock
			g.driver.Doubt(errors.New("no answer"))
			g.hold()
		})
		second.Wait()
		close(release)
		first.Wait()
	})
}

// The tenure is in doubt, or over, while a transaction is open: nothing of it is
// committed, readers need not wait for its timeout, and the writer is stale if there is
// a newer owner, or the group has put this one out.
func TestDoubtEndsTheTransaction(t *testing.T) {
	for _, c := range []struct {
		name      string
		heir, out bool
		want      fence.Verdict
	}{
		{"in doubt", false, false, fence.NotApplied},
		{"taken over", true, false, fence.Stale},
		{"put out", false, true, fence.Stale},
	} {
		t.Run(c.name, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, s *txnFixture) { endInDoubt(t, s, c.heir, c.out, c.want) })
		})
	}
}

func endInDoubt(t *testing.T, s *txnFixture, heir, out bool, want fence.Verdict) {
	w, g := s.writer(1)
	putOut := fmt.Errorf("%w: unknown member", ownership.ErrRefused)
	g.onDoubt = func(g *fakeGrant) { g.lose(putOut) }
	there := map[string]int{}
	if heir {
		g := newFakeGrant(2, s.live())
		defer g.lose(ownership.ErrClosed)
		next, err := s.newFence(Config{}).TakeOverSlot(testContext(t), g, "orders/0")
		if err != nil {
			t.Fatal(err)
		}
		if v, err := next.Write(testContext(t), text("new")...); v != fence.Accepted {
			t.Fatal(v, err)
		}
		there["new"] = 1
	}
	ends := s.net.count(kmsg.EndTxn)
	for _, key := range []kmsg.Key{kmsg.AddPartitionsToTxn, kmsg.Produce, kmsg.TxnOffsetCommit} {
		s.net.next(key, slices.Repeat([]loss{loseRequest}, 10)...) // the client may send copies
	}
	s.net.mu.Lock()
	s.net.lost = func() {
		if out {
			g.lose(putOut)
		} else {
			g.driver.Doubt(errors.New("it slept"))
		}
	}
	s.net.mu.Unlock()
	if v, err := w.Write(testContext(t), text("old")...); v != want || !errors.Is(err, ownership.ErrNotHeld) {
		t.Errorf("got %v, %v; want %v", v, err, want)
	}
	if n := s.net.count(kmsg.EndTxn) - ends; n != 1 {
		t.Errorf("the transaction was told to end %d times", n)
	}
	if found := s.committed("out"); !maps.Equal(found, there) {
		t.Errorf("in the log is %v", found)
	}
}

// While the coordinator is busy with the next owner's transactions it does not say who is
// fenced. Then the group's word counts, also for a caller who waits no longer.
func TestEvictionDuringWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, leaves := range []bool{false, true} {
			s := newTxnFixture(t, Config{})
			w, g := s.writer(1)
			s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.EndTxn}, Err: kerr.ConcurrentTransactions, Count: -1})
			s.net.next(kmsg.Produce, slices.Repeat([]loss{loseRequest}, 10)...)
			s.net.mu.Lock()
			s.net.lost = func() { g.lose(fmt.Errorf("%w: unknown member", ownership.ErrRefused)) }
			s.net.mu.Unlock()
			ctx, cancel := context.WithCancel(testContext(t))
			if leaves {
				go func() {
					for s.net.count(kmsg.EndTxn) == 0 {
						time.Sleep(time.Millisecond)
					}
					cancel()
				}()
			}
			if v, err := w.Write(ctx, text("old")...); v != fence.Stale || !errors.Is(err, fence.ErrStale) {
				t.Errorf("leaves %v: %v, %v", leaves, v, err)
			}
			cancel()
		}
	})
}

// A transaction carries the group metadata that was captured when the slot was assigned. If the slot stays after a
// rebalance, the metadata is updated and the write is repeated. If the slot has moved, the write is stale, although the
// member is in the group's current generation.
func TestCapturedGeneration(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w, g := s.writer(1)
		old := s.live()
		s.rebalance()
		refused := s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.TxnOffsetCommit}, Count: -1, Observe: true})
		got := make(chan fence.Verdict, 1)
		go func() {
			v, err := w.Write(testContext(t), text("stays")...)
			if err != nil {
				t.Error(err)
			}
			got <- v
		}()
		for s.net.count(kmsg.TxnOffsetCommit) == 0 {
			time.Sleep(time.Millisecond)
		}
		select {
		case v := <-got:
			t.Fatalf("%v with the metadata of an older generation", v)
		case <-time.After(20 * time.Millisecond):
		}
		g.set(s.live()) // OnPartitionsAssigned: it stays
		if v := <-got; v != fence.Accepted {
			t.Error(v)
		}
		refused.Remove()

		g.set(old)
		go func() {
			v, err := w.Write(testContext(t), text("went")...)
			if !errors.Is(err, fence.ErrStale) || !errors.Is(err, kerr.IllegalGeneration) {
				t.Error(err)
			}
			got <- v
		}()
		sent := s.net.count(kmsg.TxnOffsetCommit)
		for s.net.count(kmsg.TxnOffsetCommit) == sent {
			time.Sleep(time.Millisecond)
		}
		time.Sleep(20 * time.Millisecond) // the refusal is there
		g.lose(mode.ErrReassigned)
		if v := <-got; v != fence.Stale {
			t.Error(v)
		}
		if found := s.committed("out"); !maps.Equal(found, map[string]int{"stays": 1}) {
			t.Errorf("in the log is %v", found)
		}
	})
}

// Without a member the group checks nothing; so nothing is sent.
func TestNoMemberNoCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnFixture(t, Config{})
		for _, meta := range []txnclient.GroupMeta{{Member: "", Generation: -1}, {Member: "", Generation: 3}, {Member: "m", Generation: -1}} {
			w, g := s.writer(1)
			g.set(meta)
			before := s.net.count(kmsg.TxnOffsetCommit)
			if v, err := w.Write(testContext(t), text("nobody's")...); v != fence.NotApplied || !errors.Is(err, txnclient.ErrNoMember) {
				t.Fatalf("%v: %v, %v", meta, v, err)
			}
			if s.net.count(kmsg.TxnOffsetCommit) != before {
				t.Errorf("%v was sent", meta)
			}
		}
		if found := s.committed("out"); len(found) != 0 {
			t.Errorf("in the log is %v", found)
		}
	})
}

// A transaction commits its offset with the metadata of its start, whatever is captured
// while it goes on: what it writes was worked out before that.
func TestMetadataOfTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnFixture(t, Config{}, kfake.MaxVersions(kafkatest.Protocols["version 1"]))
		w, g := s.writer(1)
		old := s.live()
		var generations []int32
		s.c.ControlKey(int16(kmsg.TxnOffsetCommit), func(kreq kmsg.Request) (kmsg.Response, error, bool) {
			generations = append(generations, kreq.(*kmsg.TxnOffsetCommitRequest).Generation)
			return nil, nil, false
		})
		s.c.ControlKey(int16(kmsg.AddPartitionsToTxn), func(kmsg.Request) (kmsg.Response, error, bool) {
			s.c.DropControl()
			s.c.SleepControl(func() { g.set(s.rebalance()) })
			return nil, nil, false
		})
		if v, err := w.Write(testContext(t), text("a")...); v != fence.Accepted {
			t.Fatal(v, err)
		}
		if len(generations) != 2 || generations[0] != old.Generation || generations[1] <= old.Generation {
			t.Errorf("offsets were committed under generations %v, the first of which must be %d", generations, old.Generation)
		}
	})
}

// A caller that commits an offset leaves before the transaction is told to end. Whoever works
// on reads the offset of before; so this one must never be committed, though others of the
// group wait for the same transaction.
func TestCallerLeavesBeforeCommit(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w, _ := s.writer(1)
		reached, release := make(chan struct{}), make(chan struct{})
		s.c.ControlKey(int16(kmsg.TxnOffsetCommit), func(kmsg.Request) (kmsg.Response, error, bool) {
			s.c.DropControl()
			close(reached)
			s.c.SleepControl(func() { <-release })
			return nil, nil, false
		})
		w.queue.RecordBatch(2, time.Second) // both in one group
		ctx, leave := context.WithCancel(testContext(t))
		left := make(chan error)
		go func() {
			_, err := w.Commit(ctx, text("left"), &txnclient.Commit{TopicPartition: txnclient.TopicPartition{Topic: "orders", Partition: 0}, Offset: 7, Epoch: -1, Metadata: ""})
			left <- err
		}()
		var stays sync.WaitGroup
		stays.Go(func() {
			if v, err := w.Write(testContext(t), text("stays")...); v != fence.Accepted {
				t.Error(v, err)
			}
		})
		<-reached
		leave()
		err := <-left
		if !errors.Is(err, ownership.ErrUnknown) {
			t.Error(err)
		}
		close(release)
		stays.Wait()
		if v, err := w.Settle(testContext(t), err); v != fence.NotApplied {
			t.Error(v, err)
		}
		if found := s.committed("out"); !maps.Equal(found, map[string]int{"stays": 1}) {
			t.Errorf("in the log is %v", found)
		}
		offsets, err := kadm.NewClient(s.member).FetchOffsets(testContext(t), "payments")
		if at, ok := offsets.Lookup("orders", 0); ok || err != nil {
			t.Errorf("offset %d was committed, %v", at.At, err)
		}
	})
}

// The group does not take the offset, though the records are in the log. They must not be
// committed without it: neither when time is up, nor when their caller has left.
func TestNothingWithoutItsOffset(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		var ends atomic.Int32
		s.c.ControlKey(int16(kmsg.EndTxn), func(r kmsg.Request) (kmsg.Response, error, bool) {
			s.c.KeepControl()
			if r.(*kmsg.EndTxnRequest).Commit {
				ends.Add(1)
			}
			return nil, nil, false
		})
		for _, patience := range []time.Duration{time.Second, 30 * time.Second} { // the transaction's timeout is between them
			w, g := s.writer(1)
			g.onDoubt = (*fakeGrant).hold
			busy := s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.TxnOffsetCommit}, Err: kerr.CoordinatorLoadInProgress, Count: -1})
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			v, err := w.Commit(ctx, text("alone"), &txnclient.Commit{TopicPartition: txnclient.TopicPartition{Topic: "orders", Partition: 0}, Offset: 7, Epoch: -1, Metadata: ""})
			busy.Remove()
			if v == fence.Unknown {
				v, err = w.Settle(testContext(t), err)
			}
			if v != fence.NotApplied || ends.Load() > 0 {
				t.Errorf("after %v: %v, %v; it was told to commit %d times", patience, v, err, ends.Load())
			}
		}
		if found := s.committed("out"); len(found) > 0 {
			t.Errorf("in the log is %v", found)
		}
	})
}

// The outcome of a transaction stays unknown, and its caller has left. The sender asks for it
// as long as somebody waits, in the queue or for room in it, and not for nobody.
func TestSenderEndsWithItsCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnFixture(t, Config{})
		w, _ := s.writer(1)
		s.net.next(kmsg.EndTxn, slices.Repeat([]loss{loseRequest}, 10_000)...)
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if v, err := w.Write(ctx, text("late")...); v != fence.Unknown {
			t.Error(v, err)
		}
		small, large := []string{"x"}, slices.Repeat([]string{strings.Repeat("x", 900_000)}, 10)
		for i := range 10 {
			waiting := [][][]string{{small}, {large, small}}[i%2] // in the queue, and for room
			ctx, cancel := context.WithCancel(t.Context())
			var all sync.WaitGroup
			for _, records := range waiting {
				all.Go(func() {
					if v, err := w.Write(ctx, text(records...)...); v != fence.NotApplied || !errors.Is(err, context.Canceled) {
						t.Error(v, err)
					}
				})
				synctest.Wait()
			}
			cancel()
			all.Wait()
			synctest.Wait()
			if w.stats().Sending {
				t.Fatal("the sender goes on, for nobody")
			}
		}
		s.net.next(kmsg.EndTxn)
	})
}
