package worker_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
)

func withConcurrency(n int) func(*kafka.WorkerConfig) {
	return func(c *kafka.WorkerConfig) { c.Concurrency = n }
}

func uniqueKeys(offset int) int { return offset }

func randomKeys(keys int) func(int) int {
	random := rand.New(rand.NewPCG(1, 0))
	return func(int) int { return random.IntN(keys) }
}

// hotKey gives every fifth record the same key.
func hotKey(offset int) int { return offset * min(1, offset%5) }

// produceKeyed is produce for one partition, with a pause after every ten records.
func (w *world) produceKeyed(n int, key func(offset int) int, pause time.Duration) {
	cl, err := kgo.NewClient(w.Opts(w.Net.DialContext)...)
	testutil.Must(w.T, err)
	defer cl.Close()
	produced := kgo.AbortingFirstErrPromise(cl)
	for i := range n {
		cl.Produce(w.T.Context(), &kgo.Record{Topic: "work", Key: fmt.Append(nil, key(i)), Value: fmt.Append(nil, "0/", i)}, produced.Promise())
		if i%10 == 9 {
			time.Sleep(pause)
		}
	}
	testutil.Must(w.T, produced.Err())
}

func TestSlowCallsLeaveNoSlotIdle(t *testing.T) {
	testutil.SkipIfShort(t)
	const records, ideal = 13_000, 32 / 0.0995
	const warmUp, round = 8 * time.Second, 30 * time.Second
	for name, c := range map[string]struct {
		key   func(int) int
		pause time.Duration
	}{
		"1,000 keys":  {randomKeys(1000), 0},
		"unique keys": {uniqueKeys, 0},
		"live":        {randomKeys(1000), 32 * time.Millisecond}, // 0.97 of the ideal rate.
	} {
		t.Run(name, func(t *testing.T) {
			withOutputs(t, 1, func(t *testing.T, w *world) {
				rank := rand.New(rand.NewPCG(2, 0)).Perm(records)
				began := time.Now().Add(warmUp)
				var calls atomic.Int32
				w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
					if since := time.Since(began); since >= 0 && since < round {
						calls.Add(1)
					}
					if rank[r.Offset]%100 == 0 {
						time.Sleep(5 * time.Second)
					} else {
						time.Sleep(50 * time.Millisecond)
					}
					return forward(ctx, r)
				}, withConcurrency(32))
				w.produceKeyed(records, c.key, c.pause)
				w.untilCommitted(1, records)
				w.wantCopies("out", offsetsBelow(records)...)
				ratio := float64(calls.Load()) / round.Seconds() / ideal
				t.Logf("%.2f of the ideal rate", ratio)
				if ratio < 0.9 {
					t.Error("want at least 0.9")
				}
			})
		})
	}
}

func TestResultIsCommittedAtOnceIfNoRecordWaits(t *testing.T) {
	for _, concurrency := range []int{1, 2} {
		withOutputs(t, 1, func(t *testing.T, w *world) {
			w.Produce(1, 0, concurrency)
			finished := make(chan struct{})
			w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				if r.Offset > 0 {
					return nil, retry.Sleep(ctx, time.Minute)
				}
				close(finished)
				return forward(ctx, r)
			}, withConcurrency(concurrency))
			<-finished
			time.Sleep(10 * time.Millisecond)
			w.wantOffset(1)
		})
	}
}

func TestRecordsBehindASlowCallAreLimited(t *testing.T) {
	testutil.SkipIfShort(t)
	const records, size = 400, 10_000
	smallBudget := func(c *kafka.WorkerConfig) { c.MaxBufferedBytes = 200 * size }
	for name, limits := range map[string][]func(*kafka.WorkerConfig){
		"MaxBatch":         {func(c *kafka.WorkerConfig) { c.MaxBatch = 100 }},
		"MaxBufferedBytes": {smallBudget},
		"join":             {smallBudget, joined},
	} {
		t.Run(name, func(t *testing.T) {
			withState(t, 1, func(t *testing.T, w *world) {
				w.produceZeros(1, records, size, 5*size)
				var calls atomic.Int32
				w.startHandler("a", func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
					calls.Add(1)
					if r.Offset == 40 {
						time.Sleep(time.Minute)
					}
					return nil, nil
				}, append(limits, concurrently)...)
				time.Sleep(30 * time.Second)
				share := int32(100 / len(limits)) // A join has a share for each topic.
				if held := calls.Load() - 40; held > share || held <= share*6/10 {
					t.Errorf("%d records are held, and %d fit", held, share)
				}
				w.untilCommitted(1, records)
				if calls.Load() != records {
					t.Errorf("%d calls", calls.Load())
				}
			})
		})
	}
}

func TestRestartWithAHotKeyRepeatsFewCalls(t *testing.T) {
	testutil.SkipIfShort(t)
	const records = 1000
	for _, c := range []struct {
		call, close time.Duration
		repeats     int32
	}{
		{50 * time.Millisecond, 2200 * time.Millisecond, 0},
		{500 * time.Millisecond, 8600 * time.Millisecond, 0},
		{3 * time.Second, 11 * time.Second, 17 * 5}, // Timing.Drain ends first.
	} {
		withOutputs(t, 1, func(t *testing.T, w *world) {
			w.cfg.Timing.Drain = 10*time.Second + w.cfg.Timing.WithDefaults().TTL/2
			w.produceKeyed(records, hotKey, 0)
			calls := slowCalls{takes: c.call}
			a := w.startHandler("a", calls.handle, withConcurrency(32))
			w.Until("the calls run", func() bool { return calls.started.Load() > 0 })
			time.Sleep(40 * c.call)
			began := time.Now()
			a.stop()
			took := time.Since(began)
			w.startHandler("b", calls.handle, withConcurrency(32))
			w.untilCommitted(1, records)
			w.wantCopies("out", offsetsBelow(records)...)
			repeats := calls.started.Load() - records
			t.Logf("calls of %v: Close took %v, and %d calls were repeated", c.call, took, repeats)
			if took > c.close || repeats > c.repeats {
				t.Errorf("want at most %v and %d", c.close, c.repeats)
			}
		})
	}
}

func TestSuspectTenureStartsNoQueuedRecord(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Send("work", 0, "a=1 a=2 b=1")
		var calls atomic.Int32
		a := w.startHandler("a", func(ctx context.Context, _ *kgo.Record) ([]*kgo.Record, error) {
			calls.Add(1)
			<-ctx.Done()
			return nil, nil
		}, concurrently)
		w.Until("both keys run", func() bool { return calls.Load() == 2 })
		a.node.Link.Cut()
		time.Sleep(time.Minute)
		if calls.Load() != 2 {
			t.Errorf("%d calls", calls.Load())
		}
	})
}

func TestRetriesOfBadRecordsLeaveNoSlotIdle(t *testing.T) {
	testutil.SkipIfShort(t)
	const records = 2000
	for concurrency, want := range map[int]float64{1: 75, 2: 1000, 32: 3000} {
		withOutputs(t, 1, func(t *testing.T, w *world) {
			w.produceKeyed(records, randomKeys(1000), 0)
			var first, last atomic.Pointer[time.Time]
			w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				first.CompareAndSwap(nil, new(time.Now()))
				time.Sleep(100 * time.Microsecond)
				last.Store(new(time.Now()))
				if r.Offset%10 == 0 {
					return nil, errBadRecord
				}
				return forward(ctx, r)
			}, withConcurrency(concurrency))
			w.untilCommitted(1, records)
			rate := records / last.Load().Sub(*first.Load()).Seconds()
			t.Logf("Concurrency %d: %.0f records a second", concurrency, rate)
			if dead := len(w.CommittedRecords("dead")); rate < want || dead != records/10 {
				t.Errorf("%d dead letters; want %d, and %.0f records a second", dead, records/10, want)
			}
		})
	}
}

// The attempts of a record span at least 75 ms, so a shorter outage must reach only one record in each slot.
func TestOutageReachesOneRecordInEachSlot(t *testing.T) {
	testutil.SkipIfShort(t)
	const records = 1000
	for name, c := range map[string]struct {
		concurrency int
		err         error
		every       int64         // The records that need the service.
		others      []*kgo.Record // The output of the other records.
	}{
		"sequential":       {1, errUnrecognised, 1, nil},
		"concurrent":       {16, errUnrecognised, 1, nil},
		"through a filter": {16, errUnrecognised, 10, nil},
		"partial":          {16, kafka.ErrRetry, 10, kafkatest.Text("other")},
	} {
		t.Run(name, func(t *testing.T) {
			withOutputs(t, 1, func(t *testing.T, w *world) {
				w.Produce(1, 0, records)
				var began atomic.Pointer[time.Time]
				var failed [records]atomic.Bool
				var reached atomic.Int32
				w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
					if r.Offset%c.every != 0 {
						return c.others, nil
					}
					if r.Offset >= 10 {
						began.CompareAndSwap(nil, new(time.Now()))
					}
					if r.Offset < 10 || time.Since(*began.Load()) >= 70*time.Millisecond {
						time.Sleep(10 * time.Millisecond)
						return forward(ctx, r)
					}
					if !failed[r.Offset].Swap(true) {
						reached.Add(1)
					}
					return nil, c.err
				}, withConcurrency(c.concurrency), func(c *kafka.WorkerConfig) { c.MaxConsecutiveRejections = math.MaxInt })
				w.untilCommitted(1, records)
				w.wantCopies("dead")
				if n := int(reached.Load()); n != c.concurrency {
					t.Errorf("%d records have failed", n)
				}
			})
		})
	}
}

func TestLiveStreamDoesNotHideAnOutage(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		a := w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			if r.Offset == 0 {
				return nil, kafka.ErrRetry
			}
			return forward(ctx, r)
		}, concurrently)
		w.produceKeyed(100, uniqueKeys, time.Second)
		if a.node.Heard(kafka.ErrRetry.Error()) == 0 {
			t.Error("the outage was not reported")
		}
	})
}

func TestLiveStreamDoesNotHideAHungCall(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.cfg.Timing.Stall = 20 * time.Second
		hung := slowCalls{takes: time.Hour}
		w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			switch {
			case r.Offset == 4:
				return hung.handle(ctx, r)
			case r.Offset%10 == 9:
				return nil, errBadRecord
			}
			return forward(ctx, r)
		}, concurrently)
		o := w.operator()
		w.produceKeyed(160, uniqueKeys, time.Second)
		status := o.await("there is a status", func(*sinkctl.Status) bool { return true })
		if status.Record == nil || *status.Record != 4 {
			t.Errorf("the status is %+v", status)
		}
		w.produceKeyed(100, uniqueKeys, time.Second)
		if hung.aborted.Load() == 0 {
			t.Error("the watchdog has not ended the call")
		}
	})
}

func TestStateAndJoinsSpanBatches(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		handle := func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			output, _ := concatenate(ctx, r)
			time.Sleep(time.Duration(r.Offset%7) * 300 * time.Millisecond)
			if string(r.Value) == "x" {
				output[0].Topic = ""
			}
			return output, nil
		}
		worker := w.startHandler("a", handle, stateful, joined, concurrently)
		random := rand.New(rand.NewPCG(testutil.Seed(t, 1), 0))
		values := map[string]string{}
		var want []string
		for i := range 150 {
			key := fmt.Sprint(random.IntN(8))
			value := "x"
			if i%25 != 10 {
				value = fmt.Sprint(i % 10)
				values[key] += value
				want = append(want, key+"="+values[key])
			}
			w.Send([]string{"work", "xtra"}[random.IntN(2)], 0, key+"="+value)
			time.Sleep(300 * time.Millisecond)
			if i == 75 {
				worker.stop()
				w.startHandler("b", handle, stateful, joined, concurrently)
			}
		}
		w.wantOutput(strings.Join(want, " "))
		w.wantChangelog(values)
	})
}

func TestHungRecordRepeatsNoLaterCall(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.cfg.Timing.Stall = 5 * time.Second
		hung := slowCalls{takes: time.Hour}
		var others atomic.Int32
		w.produceKeyed(100, uniqueKeys, 0)
		w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			if r.Offset == 4 {
				return hung.handle(ctx, r)
			}
			others.Add(1)
			return forward(ctx, r)
		}, concurrently)
		w.Until("three tenures have stalled", func() bool { return hung.aborted.Load() >= 3 })
		if n := others.Load(); n != 99 {
			t.Errorf("%d calls for the 99 other records", n)
		}
	})
}

func TestFastCallsShareACommit(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.produceKeyed(10, func(int) int { return 0 }, 0)
		commits := w.countRequests(kmsg.EndTxn)
		fast := slowCalls{takes: 10 * time.Microsecond}
		w.startHandler("a", fast.handle, concurrently)
		w.untilCommitted(1, 10)
		if n := commits.Load(); n != 1 {
			t.Errorf("%d commits, want 1", n)
		}
	})
}
