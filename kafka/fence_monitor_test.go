package kafka

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/guardtest"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestOnlyAcceptedWritesAreSuccesses(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a := w.checkpointOwner("a")
		guardtest.CountsAsSuccess(t, func(ctx context.Context) (fence.Verdict, error) { return a.WriteCheckpoint(ctx, "1") })
		guardtest.IsNoSuccess(t, func(ctx context.Context) error {
			writer, err := a.fence.TakeOver(ctx, a.tenure)
			if err == nil {
				_, err = writer.Checkpoint(ctx) // It commits a barrier.
			}
			return err
		})
	})
}

func TestUnansweredCallsReachTheLimitOfALeader(t *testing.T) {
	takeOver := func(ctx context.Context, a *checkpointOwner) error {
		_, err := a.fence.TakeOver(ctx, a.tenure)
		return err
	}
	write := func(ctx context.Context, a *checkpointOwner) error {
		_, err := a.Write(ctx, &kgo.Record{Topic: checkpointsOfG, Key: []byte("other")})
		return err
	}
	for name, c := range map[string]struct {
		lost kmsg.Key
		call func(context.Context, *checkpointOwner) error
	}{
		"takeover": {kmsg.InitProducerID, takeOver},
		"write":    {kmsg.EndTxn, write},
	} {
		t.Run(name, func(t *testing.T) {
			inQueueWorld(t, func(t *testing.T, w *world) {
				a := w.checkpointOwner("a")
				a.store("1")
				w.Cluster.ControlKey(c.lost.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
					w.Cluster.KeepControl()
					return nil, context.Canceled, true // The broker closes the connection.
				})
				guardtest.ReachesLimit(t, func(ctx context.Context) error { return c.call(ctx, a) })
			})
		})
	}
}
