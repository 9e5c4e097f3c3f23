package fence

import (
	"context"
	"sync"
	"testing"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/guardtest"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/fence/fencetest"
)

// The fence keeps its contract on real servers, behind a network that loses and
// holds requests and answers.
func TestContract(t *testing.T) {
	c := newYard(t).client(t, true)
	fencetest.Run(t, fencetest.Harness{New: c.newPlace})
}

func TestRivals(t *testing.T) {
	guardtest.Rivals(t, newYard(t).client(t, true).newPlace(t), cassandra.ErrRival)
}

func (c *client) newPlace(testing.TB) *fencetest.Place {
	id := c.fresh()
	return &fencetest.Place{
		TakeOver: func(ctx context.Context, s fence.Stamp) (fencetest.Writer, error) {
			w, err := c.takeOver(ctx, s, id)
			if err != nil {
				return nil, err
			}
			return w, nil
		},
		Hold: func(ctx context.Context, t *ownership.Tenure) (fencetest.Writer, error) {
			w, err := c.fence.TakeOver(ctx, t, id)
			if err != nil {
				return nil, err
			}
			return &owner{w, c.yard, id}, nil
		},
		Strike: func(nth, times int, how fencetest.Failure) *fencetest.Strike { return c.strike(id, nth, times, how) },
	}
}

// strikes are what the suite's failures are to a proxy.
var strikes = map[fencetest.Failure]faultproxy.Rule{
	fencetest.LoseRequest: {Fate: faultproxy.Withhold, Reply: faultproxy.Drop},
	fencetest.LoseAnswer:  {Fate: faultproxy.Forward, Reply: faultproxy.Drop},
	fencetest.HoldRequest: {Fate: faultproxy.Late, Reply: faultproxy.Deliver},
	fencetest.HoldAnswer:  {Fate: faultproxy.Forward, Reply: faultproxy.Hold},
}

func (c *client) strike(id string, nth, times int, how fencetest.Failure) *fencetest.Strike {
	rule := on(id, strikes[how])
	rule.Nth, rule.Times = nth, times
	fault := c.net.Add(rule)
	hit := make(chan struct{})
	ctx, cancel := context.WithCancel(context.Background())
	var watch sync.WaitGroup
	watch.Go(func() {
		f, err := fault.Next(ctx)
		if err != nil {
			return
		}
		select {
		case <-f.Known():
			close(hit)
		case <-ctx.Done():
		}
	})
	return &fencetest.Strike{Hit: hit, Release: func() {
		fault.Remove()
		cancel()
		watch.Wait()
		for _, f := range fault.Firings() {
			f.Release()
			<-f.Done()
		}
	}}
}
