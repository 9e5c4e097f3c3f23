package shard_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/testing/shardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/shard"
)

func TestShardsUseTheWholeDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.NewStore(memory.StoreOptions{})
		open := func(owner string, hooks ownership.Hooks) shard.Backend {
			backend, err := memory.Shards(store, owner, func(c *lease.Config) {
				c.Hooks = hooks
				c.Timing.Drain = time.Minute
			})
			testutil.Must(t, err)
			return backend
		}
		shardtest.SlowCommits(t, open, 55*time.Second)
	})
}
