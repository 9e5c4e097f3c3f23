package sinkrun

import (
	"context"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/hookutil"
	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/internal/usercode"
	"github.com/tenure-go/tenure/ownership"
)

const (
	lagInterval = 10 * time.Second
	lagTimeout  = 2 * time.Second
)

// HookLag and LagEvent are identical to the types that packages sink and sqlsink export and describe.
type (
	HookLag  = interface{ OnLag(LagEvent) }
	LagEvent = struct {
		Group, Topic string
		Partition    int32
		Lag          int64
	}
)

func init() { hookutil.Register[HookLag]() }

// watchLag reports the lag until stop is called. Without a hook it sends no request.
func (c *consumer) watchLag(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watchers sync.WaitGroup
	ownership.Each(c.Kafka.Hooks, func(h HookLag) {
		report := func() error { return c.reportLag(ctx, h) }
		_ = usercode.Call(report) // a failed sample is left out
		watchers.Go(func() {
			for retry.Sleep(ctx, lagInterval) == nil {
				_ = usercode.Call(report)
			}
		})
	})
	return func() { cancel(); watchers.Wait() }
}

func (c *consumer) reportLag(ctx context.Context, h HookLag) error {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	log, err := c.p.Log(ctx)
	if err != nil {
		return err
	}
	next := max(log.Start, c.state.nextToRead(c.p.Start()))
	h.OnLag(LagEvent{Group: c.Kafka.Group, Topic: c.p.Topic(), Partition: c.p.ID(), Lag: max(0, log.End-next)})
	return nil
}
