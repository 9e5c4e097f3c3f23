package cassandra_test

import (
	"path"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/ownershiptest"
)

// The suite that every Ownership passes. Cassandra declines nothing. It waits for
// real leases, two minutes in all. On cqlfake every variant runs, in virtual time.
func TestOwnership(t *testing.T) {
	for _, v := range variantsOfRun(t) {
		t.Run(v.name, func(t *testing.T) {
			cfg := base(t, v)
			s := connect(t, cfg)
			// A waiter is skipped after four polls, which must cover Handover.
			patient := func(c *lease.Config) { c.PollEvery = 750 * time.Millisecond }
			store := func(t *testing.T) lease.Store {
				if path.Base(t.Name()) == "BusyLockIsHeld" { // It needs a machine on which no request times out.
					testutil.FullOnly(t)
				}
				return newStore(t, s, cfg)
			}
			ownershiptest.Run(t, ownershiptest.Harness{
				New:      ownershiptest.OverStore(store, patient),
				Timing:   ownership.Timing{TTL: 8 * time.Second, Granularity: time.Second},
				Queue:    &ownershiptest.Queue{Handover: 3 * time.Second, DeadWaiters: 12 * time.Second},
				Packages: []string{"github.com/tenure-go/tenure/cassandra"},
			})
		})
	}
}
