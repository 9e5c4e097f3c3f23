package kafka

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/shard"
)

func TestRoutineAnswersAreReportedOnlyIfTheyPersist(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, c := range []struct {
		request kmsg.Key
		code    *kerr.Error
	}{
		{kmsg.InitProducerID, kerr.ConcurrentTransactions},
		{kmsg.InitProducerID, kerr.NotCoordinator},
		{kmsg.EndTxn, kerr.ConcurrentTransactions},
		{kmsg.OffsetCommit, kerr.RebalanceInProgress},
	} {
		for lasting, reported := range map[time.Duration]bool{4 * time.Second: false, 12 * time.Second: true} {
			t.Run(c.request.Name()+"/"+c.code.Message+"/"+lasting.String(), func(t *testing.T) {
				eachMode(t, func(t *testing.T, w *world) {
					warnings := kafkatest.LogWarnings(&w.cfg.Hooks)
					a := w.start("a")
					held := a.acquire("work/0")
					defer w.release(held)
					fault := w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{c.request}, Err: c.code, Count: -1})
					time.AfterFunc(lasting, fault.Remove)
					wantAccepted(t, w.writerOf(w.fence(a), held), &kgo.Record{Topic: "work"})
					time.Sleep(time.Minute)
					if text := warnings.String(); strings.Contains(text, c.code.Message) != reported || !reported && text != "" {
						t.Errorf("warnings: %q", text)
					}
				})
			})
		}
	}
}

func TestWithdrawnClaimIsNoLostTenure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		warnings := kafkatest.LogWarnings(&w.cfg.Hooks)
		a := w.start("a", func(_ *Config, with *slotgroup.Role) {
			with.ClaimAll = true
			with.Prepare = func(ctx context.Context, _ *slotgroup.Grant) error {
				<-ctx.Done()
				return nil
			}
		})
		time.Sleep(5 * time.Second)
		if err := a.Close(w.Ctx()); err != nil || warnings.String() != "" || a.Heard("claim not applied") != 1 {
			t.Errorf("Close: %v; warnings: %q", err, warnings)
		}
	})
}

func TestOnlyAWriteThatTimesOutIsAWarning(t *testing.T) {
	for _, cancelled := range []bool{true, false} {
		inQueueWorld(t, func(t *testing.T, w *world) {
			warnings := kafkatest.LogWarnings(&w.cfg.Hooks)
			a := w.start("a")
			held := a.acquire("leader")
			defer w.release(held)
			writer := w.writerOf(w.fence(a), held)
			gate := w.NewGate(nil, kmsg.EndTxn)
			gate.Close()
			defer gate.Open()
			ctx, cancel := context.WithTimeout(w.Ctx(), time.Second)
			defer cancel()
			if cancelled {
				time.AfterFunc(time.Second/2, cancel)
			}
			if v, err := writer.Write(ctx, &kgo.Record{Topic: "work"}); v != fence.Unknown || !errors.Is(err, ownership.ErrUnknown) {
				t.Errorf("got %v, %v", v, err)
			}
			settle()
			if text := warnings.String(); cancelled && text != "" || !cancelled && !strings.Contains(text, "fence: unknown") {
				t.Errorf("cancelled: %v; warnings: %q", cancelled, warnings)
			}
		})
	}
}

func TestSlowCloseNamesItsTenure(t *testing.T) {
	eachMode(t, func(t *testing.T, w *world) {
		a := w.start("a")
		held := a.acquire("work/0")
		time.AfterFunc(4*time.Second, func() { _ = held.Release(context.Background()) })
		if err := a.Close(w.Ctx()); err != nil || a.Heard("waiting in Close for work/0 (token ") != 1 {
			t.Errorf("Close: %v", err)
		}
	})
}

func TestPlainFuncAmongTheHooksIsWarnedAboutOnce(t *testing.T) {
	type closer interface{ Close(context.Context) error }
	for name, start := range map[string]func(*world) (closer, error){
		"Open": func(w *world) (closer, error) { return Open(w.Ctx(), w.cfg, w.Opts(w.Dial)...) },
		"NewWorker": func(w *world) (closer, error) {
			work := func(context.Context, *Partition) error { return nil }
			return NewWorker(w.Ctx(), WorkerConfig{Config: w.cfg, Transactions: &FenceConfig{}, Work: work}, w.Opts(w.Dial)...)
		},
		"Shards": func(w *world) (closer, error) {
			w.cfg.Topics = nil
			backend, err := Shards(w.cfg, w.Opts(w.Dial)...)
			if err != nil {
				return nil, err
			}
			return shard.Join(w.Ctx(), backend, shard.Config{Name: "set", Size: 1}, func(ctx context.Context, _ int, _ *ownership.Tenure) error {
				<-ctx.Done()
				return nil
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			var warnings testutil.Warnings
			defer slog.SetDefault(slog.Default())
			slog.SetDefault(warnings.Logger())
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1)
				w.cfg.Hooks = ownership.Hooks{func(ownership.TroubleEvent) {}}
				started, err := start(w)
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(10 * time.Second)
				if err := started.Close(w.Ctx()); err != nil {
					t.Error(err)
				}
			})
			if n := strings.Count(warnings.String(), "a hook is ignored"); n != 1 {
				t.Errorf("%d warnings: %s", n, warnings.String())
			}
		})
	}
}

func TestLogShowsTheEndOfAShardsFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		log := kafkatest.LogWarnings(&w.cfg.Hooks)
		w.cfg.Topics = nil
		w.cfg.Owner = "a"
		backend, err := Shards(w.cfg, w.Opts(w.Dial)...)
		testutil.Must(t, err)
		var calls atomic.Int32
		m, err := shard.Join(w.Ctx(), backend, shard.Config{Name: "s", Size: 1}, func(ctx context.Context, _ int, _ *ownership.Tenure) error {
			if calls.Add(1) <= 5 {
				return errors.New("bad record")
			}
			<-ctx.Done()
			return nil
		})
		testutil.Must(t, err)
		time.Sleep(time.Minute)
		testutil.Must(t, m.Close(w.Ctx()))
		log.Want(t, "kind=work_failed", "msg=recovered kind=work_failed")
	})
}

func TestOutageOfTheBrokersLogsRarelyAndAtItsEnd(t *testing.T) {
	testutil.SkipIfShort(t)
	eachMode(t, func(t *testing.T, w *world) {
		log := kafkatest.LogWarnings(&w.cfg.Hooks)
		a := w.start("a")
		held := a.acquire("work/0")
		a.Link.Cut()
		time.Sleep(2 * time.Minute)
		if len(log.Take()) == 0 {
			t.Error("the beginning was not logged")
		}
		_ = held.Release(w.Ctx())
		const minutes = 5
		time.Sleep(minutes * time.Minute)
		if lines := log.Take(); len(lines) == 0 || len(lines) > 4*minutes {
			t.Errorf("the outage logged %d lines: %s", len(lines), lines)
		}
		a.Link.Heal()
		time.Sleep(time.Minute)
		if !strings.Contains(log.String(), "msg=recovered kind=outage") {
			t.Errorf("the end was not logged: %s", log)
		}
	})
}

func TestWaitForANewTopicIsLogged(t *testing.T) {
	const topic = "g-shards-s-claims"
	for name, c := range map[string]struct {
		fault kfake.Fault
		start func(*testing.T, Config, []kgo.Opt)
	}{
		"Open": {
			kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Err: kerr.UnknownTopicOrPartition},
			func(t *testing.T, cfg Config, opts []kgo.Opt) { openClient(t, cfg, opts) },
		},
		"CreateClaimsTopic": {
			kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Nodes: []int32{2}, Err: kerr.UnknownTopicOrPartition},
			func(t *testing.T, cfg Config, opts []kgo.Opt) {
				testutil.Must(t, CreateClaimsTopic(t.Context(), cfg, opts...))
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			onEmptyCluster(t, 3, func(t *testing.T, brokers *kfake.Cluster, opts []kgo.Opt) {
				log := &testutil.Warnings{}
				injectUntil(brokers, time.Now().Add(40*time.Second), []kfake.Fault{c.fault})
				c.start(t, Config{Group: "g-shards-s", Owner: "a", Hooks: ownership.Hooks{ownership.NewLogHook(log.Logger())}}, opts)
				log.Want(t, "kind=waiting .*"+topic, "msg=recovered kind=waiting")
			})
		})
	}
}
