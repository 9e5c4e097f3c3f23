package shard_test

import (
	"testing"
	"testing/synctest"

	"github.com/tenure-go/tenure/internal/testing/shardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

func TestProgress(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, scenario := range append(shardtest.Scenarios(), shardtest.Mixes(t, 3, 500)...) {
		t.Run(scenario.Name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := memory.NewStore(memory.StoreOptions{})
				scenario.Run(t, shardtest.Simulate(t, func(r shardtest.Replica) (shardtest.Connection, error) {
					client := store.Client(r.Owner)
					backend, err := memory.Shards(client, r.Owner, func(c *lease.Config) { c.Timing.Stall = r.Timing.Stall })
					return shardtest.Connection{Backend: backend, Cut: client.Cut, Heal: client.Heal}, err
				}))
			})
		})
	}
}
