package sink

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/internal/usercode"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// HookLag is an optional hook in Config.Kafka.Hooks. It is called for each owned partition every 10 seconds, and at each
// retry of a blocked one.
type HookLag interface{ OnLag(LagEvent) }

// LagEvent gives the number of offsets between a partition's stored position and the end of its log. It is an unnamed
// type, so that a metrics package can implement [HookLag] without importing the drivers.
type LagEvent = struct {
	Group, Topic string
	Partition    int32
	Lag          int64
}

const (
	lagInterval = 10 * time.Second
	lagTimeout  = 2 * time.Second
)

// watchLag reports the lag of next, now and until stop is called. Without a hook it sends no request.
func (s *runner) watchLag(ctx context.Context, p *kafka.Partition, next *atomic.Int64) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watchers sync.WaitGroup
	ownership.Each(s.cfg.Kafka.Hooks, func(h HookLag) {
		report := func() error {
			ctx, cancel := context.WithTimeout(ctx, lagTimeout)
			defer cancel()
			log, err := p.Log(ctx)
			if err == nil {
				h.OnLag(LagEvent{Group: s.cfg.Kafka.Group, Topic: p.Topic(), Partition: p.ID(), Lag: max(0, log.End-max(log.Start, next.Load()))})
			}
			return err
		}
		_ = usercode.Call(report) // a failed sample is left out
		watchers.Go(func() {
			for retry.Sleep(ctx, lagInterval) == nil {
				_ = usercode.Call(report)
			}
		})
	})
	return func() { cancel(); watchers.Wait() }
}
