package worker_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
)

func TestPartitionsLeaveASickWorker(t *testing.T) {
	fails := func(context.Context, *kafka.Partition) error { return errBadRecord }
	for name, sicken := range map[string]func(*kafka.WorkerConfig){
		"fails": func(c *kafka.WorkerConfig) { c.Work = fails },
		"releases": func(c *kafka.WorkerConfig) {
			c.Work = fails
			c.OnFailure = func(kafka.Failure) kafka.Decision { return kafka.Release }
		},
		"hangs": func(c *kafka.WorkerConfig) {
			c.Timing.Stall = 5 * time.Second
			c.Work = func(ctx context.Context, _ *kafka.Partition) error { return retry.Sleep(ctx, time.Hour) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 5, kfake.SeedTopics(2, "another"))
				w.cfg.Topics = []string{"work", "another"}
				var healthy atomic.Int32
				w.startCountingWorker("healthy", &healthy)
				w.Until("the healthy worker runs", func() bool { return healthy.Load() == 7 })
				var attempt time.Duration
				w.startWorker("sick", func(c *kafka.WorkerConfig) {
					sicken(c)
					attempt = c.Timing.Stall
				})
				w.Until("the sick worker has its share", func() bool { return healthy.Load() < 7 })
				testutil.Until(t, 30*time.Second+2*attempt, "the partitions are back", func() bool { return healthy.Load() == 7 })
			})
		})
	}
}

// The move must not wait for the calls that are still running, however long Timing.Drain is.
func TestPartitionsLeaveAWorkerWhoseCallsTimeOut(t *testing.T) {
	testutil.SkipIfShort(t)
	const timeout = 30 * time.Second
	withOutputs(t, 2, func(t *testing.T, w *world) {
		w.cfg.Timing.Drain = time.Minute
		var handled [2]atomic.Bool
		w.startHandler("healthy", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			handled[r.Partition].Store(true)
			return forward(ctx, r)
		})
		w.startHandler("sick", func(ctx context.Context, _ *kgo.Record) ([]*kgo.Record, error) {
			return nil, cmp.Or(retry.Sleep(ctx, timeout), context.DeadlineExceeded)
		})
		time.Sleep(15 * time.Second)
		for second := 0; !handled[0].Load() || !handled[1].Load(); second++ {
			if time.Duration(second)*time.Second > 2*timeout+10*time.Second {
				t.Fatal("the partition has not moved")
			}
			w.Produce(2, second, 1)
			time.Sleep(time.Second)
		}
	})
}

func TestLoneWorkerTriesAReleasedPartitionAgain(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 3)
		var failed atomic.Bool
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.OnFailure = func(kafka.Failure) kafka.Decision { return kafka.Release }
			c.Work = eachBatch(func([]*kgo.Record) error {
				if !failed.Swap(true) {
					return errBadRecord
				}
				return nil
			})
		})
		time.Sleep(70 * time.Second)
		w.wantOffset(3)
	})
}

func TestReleasedPartitionKeepsItsLagAndObeysOperators(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 10)
		var lag lagHook
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			bothForms(failAt(3))["Handle"](c)
			c.Hooks = ownership.Hooks{&lag}
			c.OnFailure = func(kafka.Failure) kafka.Decision { return kafka.Release }
		})
		o := w.operator()
		status := o.await("the record is named", func(s *sinkctl.Status) bool { return s.Record != nil })
		w.Produce(1, 10, 10)
		time.Sleep(15 * time.Second)
		if lag[0].Load() != 17 {
			t.Errorf("the lag is %d", lag[0].Load())
		}
		o.send(sinkctl.Skip, status, 4)
		time.Sleep(3 * time.Second)
		w.wantOffset(20)
	})
}

func TestLagLeavesWithTheReleasedPartition(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 10)
		var lag lagHook
		w.startWorker("sick", func(c *kafka.WorkerConfig) {
			c.Work = func(context.Context, *kafka.Partition) error { return errBadRecord }
			c.Hooks = ownership.Hooks{&lag}
			c.OnFailure = func(kafka.Failure) kafka.Decision { return kafka.Release }
		})
		testutil.Until(t, 3*time.Second, "the lag is reported", func() bool { return lag[0].Load() == 10 })
		w.startHandler("healthy", forward)
		testutil.Until(t, 30*time.Second, "the lag is withdrawn", func() bool { return lag[0].Load() == 0 })
	})
}

// hangAt returns the settings of a worker whose Handle hangs at one record.
func hangAt(offset int64) func(*kafka.WorkerConfig) {
	return func(c *kafka.WorkerConfig) {
		c.Timing.Stall = 8 * time.Second
		c.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			if failAt(offset)(r) != nil {
				return nil, retry.Sleep(ctx, time.Hour)
			}
			return forward(ctx, r)
		}
	}
}

// tenureCounter counts the tenures of work/0.
type tenureCounter struct{ atomic.Int32 }

func (c *tenureCounter) OnTransition(e ownership.Transition) {
	if e.To == ownership.Held && e.Tenure.Resource() == steered {
		c.Add(1)
	}
}

func TestRecordThatHangsEverywhereStopsMovingAndIsNamed(t *testing.T) {
	testutil.SkipIfShort(t)
	withOutputs(t, 4, func(t *testing.T, w *world) {
		var claims [2]tenureCounter
		for i := range claims {
			w.cfg.Hooks = ownership.Hooks{&claims[i]}
			w.startWorker(fmt.Sprint(i), hangAt(33), kgo.FetchMaxWait(time.Second))
		}
		time.Sleep(15 * time.Second)
		sent := 0
		sendFor := func(d time.Duration) {
			for range d / (10 * time.Second) {
				w.Produce(4, sent, 10)
				sent += 10
				time.Sleep(10 * time.Second)
			}
		}
		sendFor(3 * time.Minute)
		settled := [2]int32{claims[0].Load(), claims[1].Load()}
		sendFor(3 * time.Minute)
		if claims[0].Load() > settled[0] && claims[1].Load() > settled[1] {
			t.Error("both members still get the partition")
		}
		o := w.operator()
		status := o.await("the record is named", func(s *sinkctl.Status) bool { return s.Record != nil })
		o.wantOutcome(o.send(sinkctl.Skip, status, *status.Record+1), sinkctl.Applied)
		w.untilCommitted(4, int64(sent))
		w.wantCopies("out", offsetsBelow(sent, 33)...)
	})
}

type claimCounter struct{ atomic.Int32 }

func (c *claimCounter) OnClaim(ownership.ClaimEvent) { c.Add(1) }

func TestRecordThatFailsEverywhereStopsMoving(t *testing.T) {
	testutil.FullOnly(t)
	for name, form := range bothForms(failAt(33)) {
		t.Run(name, func(t *testing.T) {
			withOutputs(t, 6, func(t *testing.T, w *world) {
				var claims claimCounter
				w.cfg.Hooks = ownership.Hooks{&claims}
				for _, name := range []string{"a", "b", "c"} {
					w.startWorker(name, form, kgo.FetchMaxWait(time.Second))
				}
				time.Sleep(15 * time.Second)
				before := claims.Load()
				w.Produce(6, 0, 50)
				time.Sleep(4 * time.Minute)
				settled := claims.Load()
				time.Sleep(8 * time.Minute)
				t.Logf("%d moves", settled-before)
				if later := claims.Load() - settled; later > 0 || settled == before {
					t.Errorf("%d moves at first, and %d later", settled-before, later)
				}
			})
		})
	}
}

func TestFatalRecordIsQuarantinedAndNamed(t *testing.T) {
	testutil.SkipIfShort(t)
	const partitions, records, fatal = 6, 700, 421
	for _, form := range []string{"Handle", "Work"} {
		t.Run(form, func(t *testing.T) {
			withOutputs(t, partitions, func(t *testing.T, w *world) {
				crashed := make(chan *testWorker, 1)
				var workers []*testWorker
				start := func(name string) {
					var network kafkatest.Link
					self := make(chan *testWorker, 1)
					crash := sync.OnceFunc(func() {
						network.Cut()
						crashed <- <-self
					})
					check := func(r *kgo.Record) (err error) {
						if err = failAt(fatal)(r); err != nil {
							crash()
						}
						return err
					}
					worker := w.startWorker(name, bothForms(check)[form], kgo.Dialer(network.Dialer(kafkatest.LingerAfterCut(&network, w.Dial))), kgo.FetchMaxWait(fetch.DefaultWait))
					workers = append(workers, worker)
					self <- worker
				}
				for _, name := range []string{"a", "b", "c"} {
					start(name)
				}
				time.Sleep(45 * time.Second)
				w.Produce(partitions, 0, records)
				for end := time.After(3 * time.Minute); end != nil; {
					select {
					case worker := <-crashed:
						_ = worker.Close(ctxutil.Cancelled)
						start(worker.node.Name)
					case <-end:
						end = nil
					}
				}
				o := w.operator()
				status := sinkctl.StatusOf(o.log, steered)
				named := slices.ContainsFunc(workers, func(worker *testWorker) bool { return worker.node.Heard("tenure sink skip g work/0 421") > 0 })
				if status.Quarantine.IsZero() || status.Record == nil || *status.Record != fatal || !named {
					t.Fatalf("after %d crashes the status is %+v; the log names the record: %v", len(workers)-3, status, named)
				}
				w.wantOffset(fatal)

				// An operator can act while the service is stopped.
				for _, worker := range workers {
					_ = worker.Close(w.Ctx())
				}
				time.Sleep(time.Second)
				if stopped := sinkctl.StatusOf(o.log, steered); !stopped.Quarantine.Equal(status.Quarantine) {
					t.Fatalf("the last status is %+v", stopped)
				}
				testutil.Must(t, sinkctl.PutPause(w.Ctx(), o.log, steered, sinkctl.Pause{Lift: status.Quarantine}))
				start("d")
				select {
				case worker := <-crashed:
					_ = worker.Close(ctxutil.Cancelled)
				case <-time.After(30 * time.Second):
					t.Fatal("resume has led to no trial")
				}
				start("d")
				status = o.await("a new quarantine begins", func(s *sinkctl.Status) bool { return s.Quarantine.After(status.Quarantine) })
				o.wantOutcome(o.send(sinkctl.Skip, status, fatal+1), sinkctl.Applied)
				time.Sleep(20 * time.Second)
				w.wantCopies("out", offsetsBelow(records, fatal)...)
				if n := len(w.CommittedRecords("out")); n != partitions*records-1 {
					t.Errorf("%d outputs", n)
				}
			})
		})
	}
}

func TestRepeatedOutagesOfTheBrokersKeepTheSharesEven(t *testing.T) {
	testutil.SkipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 12)
		var networks [4]kafkatest.Link
		var running [4]atomic.Int32
		start := func(i int) {
			work := func(ctx context.Context, _ *kafka.Partition) error {
				running[i].Add(1)
				defer running[i].Add(-1)
				<-ctx.Done()
				return nil
			}
			w.startWorker(fmt.Sprint(i), func(c *kafka.WorkerConfig) { c.Work = work }, kgo.Dialer(networks[i].Dialer(w.Dial)))
		}
		awaitShares := func(members int32) {
			testutil.Await(t, 25*time.Second, func() error {
				for i := range members {
					if n := running[i].Load(); n != 12/members {
						return fmt.Errorf("member %d of %d has %d partitions", i, members, n)
					}
				}
				return nil
			})
		}
		for i := range 3 {
			start(i)
		}
		for range 5 {
			awaitShares(3)
			time.Sleep(20 * time.Second)
			for i := range 3 {
				networks[i].Cut()
			}
			time.Sleep(25 * time.Second)
			for i := range 3 {
				networks[i].Heal()
				time.Sleep(2 * time.Second)
			}
		}
		start(3)
		awaitShares(4)
	})
}

func TestCallThatOutlastsTheDrainIsNamedAsTheCauseOfAMove(t *testing.T) {
	withState(t, 2, func(t *testing.T, w *world) {
		first := w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			time.Sleep(12 * time.Second)
			return concatenate(ctx, r)
		}, stateful)
		time.Sleep(10 * time.Second)
		w.Send("work", 0, "a=1")
		w.Send("work", 1, "a=1")
		w.startHandler("b", concatenate, stateful)
		first.awaitReport("has not returned after its cancellation: this member gives")
		w.wantOutput("a=1 a=1")
	})
}

// startCountingWorker starts a Worker that adds its running partitions to running. crash cuts it off and stops it.
func (w *world) startCountingWorker(owner string, running *atomic.Int32) (crash func()) {
	w.T.Helper()
	var network kafkatest.Link
	cfg := kafka.WorkerConfig{Config: w.cfg, Work: func(ctx context.Context, _ *kafka.Partition) error {
		running.Add(1)
		defer running.Add(-1)
		<-ctx.Done()
		return nil
	}}
	cfg.Owner = owner
	worker, err := kafka.NewWorker(w.Ctx(), cfg, w.Opts(network.Dialer(w.Dial))...)
	if err != nil {
		w.T.Fatal(err)
	}
	crash = func() {
		network.Cut()
		_ = worker.Close(ctxutil.Cancelled)
	}
	w.T.Cleanup(crash)
	return crash
}

func TestWorkerInACrashLoopStaysOutOfTheGroup(t *testing.T) {
	testutil.SkipIfShort(t)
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
		w.Until("the repaired worker has its share", func() bool { return looping.Load() == partitions/4 })
	})
}
