package shardtest

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// A failure that ends before the member's patience moves nothing, however long the work had been running.
func briefFailure(e *env) { e.surviveOutage(time.Second, "a") }

// If every member fails, no shard moves, and each recovers where it is.
func outageEverywhere(e *env) { e.surviveOutage(15*time.Second, "a", "b", "c") }

func (e *env) surviveOutage(length time.Duration, affected ...string) {
	before, begin := context.WithCancel(e.Context())
	defer begin()
	during, end := context.WithCancel(e.Context())
	defer end()
	work := func(ctx context.Context, n int, t *ownership.Tenure) error {
		if !slices.Contains(affected, t.Owner().Name) || during.Err() != nil {
			return e.ledger.Work(ctx, n, t)
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(before, cancel)()
		_ = e.ledger.Work(ctx, n, t)
		return errors.New("the database is down")
	}
	for _, owner := range []string{"a", "b", "c"} {
		e.join(owner, work)
	}
	e.awaitEven("a", "b", "c")
	time.Sleep(4 * time.Second)
	grants := e.ledger.Grants()
	begin()
	time.Sleep(length)
	end()
	time.Sleep(3 * time.Second)
	e.awaitEven("a", "b", "c")
	e.awaitStates(e.router(), shard.Running)
	if moves := e.ledger.Grants() - grants; moves > 0 {
		e.Errorf("%d shards moved", moves)
	}
}
