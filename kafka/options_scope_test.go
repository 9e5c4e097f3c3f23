package kafka

import (
	"context"
	"crypto/rand"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testutil"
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
				client, err := Open(w.ctx(), cfg, append(w.opts(w.dial), tuning...)...)
				testutil.Must(t, err)
				defer client.Close(w.ctx())
				began := time.Now()
				for range 5 {
					tenure, err := client.Acquire(w.ctx(), "lock-lock-lock-lock-lock-lock-lock-lock-lock-lock")
					testutil.Must(t, err)
					testutil.Must(t, tenure.Release(w.ctx()))
				}
				if took := time.Since(began); took > 500*time.Millisecond {
					t.Errorf("five locks took %v", took)
				}
			})
		})
	}
}

func TestOptionsWithoutEffectGetOneWarning(t *testing.T) {
	withOutputs(t, 2, func(t *testing.T, w *world) {
		w.produce(2, 0, 20)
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
			if got := a.node.heard(text); got != want {
				t.Errorf("%d warnings with %q, want %d", got, text, want)
			}
		}
		b := w.startWorker("b", handling(large), kgo.BrokerMaxWriteBytes(200<<20), kgo.ProducerBatchMaxBytes(2<<20))
		if b.node.heard("no effect") > 0 {
			t.Error("raised limits got a warning")
		}
	})
}
