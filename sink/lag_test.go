package sink_test

import (
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sink"
)

type lags [2]atomic.Int64

func (l *lags) OnLag(e ownership.LagEvent) { l[e.Partition].Store(e.Lag) }

func TestLagHook(t *testing.T) {
	inWorld(t, false, func(w *world) {
		var got lags
		w.pay(4)
		w.send(&kgo.Record{Topic: topic, Value: []byte("poison")})
		w.pay(2)
		w.run("a", w.poisoned(func(*kgo.Record) ([]cassandra.Statement, error) { return nil, sink.ErrRetry }),
			func(cfg *sink.Config) { cfg.Kafka.Hooks = append(cfg.Kafka.Hooks, &got) })
		w.until("only the blocked partition lags", func() bool { return got[0].Load() == 3 && got[1].Load() == 0 })
	})
}
