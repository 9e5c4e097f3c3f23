package shardtest

import (
	"context"
	"crypto/rand"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// SlowCommits checks that work can commit for the given time after a planned move and after Close. The backends' Timing.Drain
// must exceed that time.
func SlowCommits(t *testing.T, open Open, took time.Duration) {
	e := &env{T: t, open: open, set: "set-" + rand.Text()[:8], ledger: NewLedger(t)}
	var running [size]atomic.Bool
	var commits atomic.Int32
	slow := func(ctx context.Context, shard int, held *ownership.Tenure) error {
		running[shard].Store(true)
		defer running[shard].Store(false)
		_ = e.ledger.Work(ctx, shard, held)
		if err := retry.Sleep(held.CommitContext(), took); err != nil {
			e.Errorf("shard %d cannot commit: %v", shard, err)
		}
		commits.Add(1)
		return nil
	}
	a := e.join("a", slow)
	e.awaitEven("a")
	e.join("b", func(ctx context.Context, shard int, held *ownership.Tenure) error {
		if running[shard].Load() {
			e.Errorf("shard %d has moved while its work drains", shard)
		}
		return e.ledger.Work(ctx, shard, held)
	})
	e.awaitEven("a", "b")
	testutil.Must(e, a.Close(e.Context()))
	e.awaitEven("b")
	if n := commits.Load(); n != size {
		e.Errorf("%d shards have committed, want %d", n, size)
	}
}
