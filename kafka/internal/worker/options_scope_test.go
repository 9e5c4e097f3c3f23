package worker_test

import (
	"context"
	"crypto/rand"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

func TestTuningDoesNotReachTheClaimsLog(t *testing.T) {
	for name, tuning := range map[string][]kgo.Opt{
		"FetchMinBytes":           {kgo.FetchMinBytes(1 << 20)},
		"MaxBufferedBytes":        {kgo.MaxBufferedBytes(10)},
		"MaxDecompressBatchBytes": {kgo.MaxDecompressBatchBytes(1)},
		"small requests":          {kgo.BrokerMaxWriteBytes(1024), kgo.ProducerBatchMaxBytes(512), kgo.BrokerMaxReadBytes(1024), kgo.FetchMaxBytes(1024)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1)
				cfg := w.cfg
				cfg.Topics = nil
				cfg.Owner = "a"
				client, err := kafka.Open(w.Ctx(), cfg, append(w.Opts(w.Dial), tuning...)...)
				testutil.Must(t, err)
				defer client.Close(w.Ctx())
				began := time.Now()
				for range 5 {
					tenure, err := client.Acquire(w.Ctx(), "lock-lock-lock-lock-lock-lock-lock-lock-lock-lock")
					testutil.Must(t, err)
					testutil.Must(t, tenure.Release(w.Ctx()))
				}
				if took := time.Since(began); took > 500*time.Millisecond {
					t.Errorf("five locks took %v", took)
				}
			})
		})
	}
}

func TestVerifyDoesNotWaitForFetchMinBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.Produce(1, 0, 10)
		testutil.Must(t, w.Cluster.MoveTopicPartition("work", 0, 0))
		testutil.Must(t, w.Cluster.MoveTopicPartition("work", 0, 1))
		w.Produce(1, 10, 10)
		owned := make(chan *kafka.Partition, 1)
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.ExternalOffsets = true
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				owned <- p
				<-ctx.Done()
				return nil
			}
		}, kgo.FetchMinBytes(1<<20), kgo.FetchMaxWait(30*time.Second))
		p := <-owned
		began := time.Now()
		w.wantVerified(p, "0@4 1@8", "2@4")
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("Verify took %v", took)
		}
	})
}

func TestRetriableFetchErrorDoesNotFailTheWork(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 3)
		w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "work", Err: kerr.UnknownTopicID, Count: 1})
		a := w.startWorker("a", handling(forward), kgo.KeepRetryableFetchErrors())
		w.untilCommitted(1, 3)
		if n := a.node.Heard("fetching"); n > 0 {
			t.Errorf("%d failures", n)
		}
	})
}

func TestConsumerOptionsLeaveTheOutputExact(t *testing.T) {
	for name, opts := range map[string][]kgo.Opt{
		"no prefetch":   {kgo.MaxConcurrentFetches(0)},
		"small fetches": {kgo.MaxConcurrentFetches(1), kgo.FetchMaxBytes(1), kgo.FetchMaxPartitionBytes(1), kgo.BrokerMaxReadBytes(64 << 10)},
		"large fetches": {kgo.FetchMinBytes(1 << 20), kgo.FetchMaxWait(20 * time.Second), kgo.FetchMaxBytes(200 << 20), kgo.BrokerMaxReadBytes(300 << 20)},
		"no retries":    {kgo.RequestRetries(0), kgo.RetryTimeout(time.Millisecond), kgo.ConnIdleTimeout(time.Second)},
		"placement":     {kgo.Rack("r"), kgo.BalanceRacks(), kgo.DisableFetchSessions(), kgo.ConsumePreferringLagFn(kgo.PreferLagAt(1))},
	} {
		t.Run(name, func(t *testing.T) {
			withOutputs(t, 3, func(t *testing.T, w *world) {
				w.Produce(3, 0, 10)
				w.startWorker("a", handling(forward), opts...)
				w.untilCommitted(3, 10)
				w.wantCopies("out", offsetsBelow(10)...)
			})
		})
	}
}

func TestOptionsWithoutEffectGetOneWarning(t *testing.T) {
	withOutputs(t, 2, func(t *testing.T, w *world) {
		w.Produce(2, 0, 20)
		large := func(context.Context, *kgo.Record) ([]*kgo.Record, error) {
			value := make([]byte, 10<<10)
			rand.Read(value)
			return []*kgo.Record{{Topic: "out", Value: value}}, nil
		}
		a := w.startWorker("a", handling(large), kgo.BrokerMaxWriteBytes(32<<10), kgo.ProducerBatchMaxBytes(16<<10),
			kgo.TransactionTimeout(time.Minute), kgo.RecordRetries(1), kgo.ProducerLinger(0))
		w.untilCommitted(2, 20)
		for text, want := range map[string]int{
			"no effect": 1, "kgo.BrokerMaxWriteBytes": 1, "kgo.ProducerBatchMaxBytes": 1, "kgo.TransactionTimeout": 1, "kgo.RecordRetries": 1, "Linger": 0,
		} {
			if got := a.node.Heard(text); got != want {
				t.Errorf("%d warnings with %q, want %d", got, text, want)
			}
		}
		b := w.startWorker("b", handling(large), kgo.BrokerMaxWriteBytes(200<<20), kgo.ProducerBatchMaxBytes(2<<20))
		if b.node.Heard("no effect") > 0 {
			t.Error("raised limits got a warning")
		}
	})
}

// brokenPlugin fails as kprom does when its metrics are already registered.
type brokenPlugin struct{}

func (*brokenPlugin) OnNewClient(*kgo.Client) { panic("duplicate registration") }

func (*brokenPlugin) OnBrokerE2E(kgo.BrokerMetadata, int16, kgo.BrokerE2E) { panic("no counter") }

func TestBrokenPluginIsLoggedOnceWithItsCause(t *testing.T) {
	var warnings testutil.Warnings
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(warnings.Logger())
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 1)
		w.startWorker("a", func(c *kafka.WorkerConfig) { c.Handle = forward }, kgo.WithHooks(&brokenPlugin{}))
		w.untilCommitted(1, 1)
	})
	if text := warnings.String(); strings.Count(text, "misses events") != 1 || !strings.Contains(text, "duplicate registration") {
		t.Errorf("the log is %q", text)
	}
}
