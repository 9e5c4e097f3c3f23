package simulation

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// Patience with slow brokers must not delay the failover from a dead one, or from connections that the network has dropped.
func TestDeadBrokerEndsNoTenure(t *testing.T) {
	requireBuildTag(t)
	testutil.FullOnly(t)
	const seeds uint64 = 10 * brokerCount
	limits := map[faultKind]time.Duration{killBroker: sessionTTL, freezeBroker: sessionTTL + 2*sec, vanishBroker: sessionTTL + 2*sec, blackHole: 3 * sessionTTL}
	for kind, limit := range limits {
		for _, service := range []string{"state", "shards", "leaders"} {
			t.Run(fmt.Sprint(kind, "/", service), func(t *testing.T) {
				t.Parallel()
				var pauses []time.Duration
				for seed := range seeds {
					w := run(t, deadBrokerPlan(service, kind, seed), wantNoLoss)
					pauses = append(pauses, max(0, w.lastStall.Sub(w.faults.began.Add(w.Faults[0].At))))
				}
				slices.Sort(pauses)
				median := pauses[seeds/2].Round(sec / 10)
				t.Logf("work was stalled until %v after the fault at the median, and %v at most", median, pauses[seeds-1].Round(sec/10))
				if median > limit {
					t.Errorf("want at most %v at the median", limit)
				}
			})
		}
	}
}

func deadBrokerPlan(service string, kind faultKind, seed uint64) plan {
	p := plan{settings: slowServices[service]}
	p.Seed = seed
	p.Version = []string{"4.1", "3.9"}[seed%2]
	p.Members = 2
	p.Partitions = min(p.Partitions, 6)
	p.Latency = ms
	p.Loading = 200 * ms
	at := 20*sec + time.Duration(seed)*370*ms // It falls on all phases of a renewal.
	p.Faults = []fault{{Kind: kind, At: at, For: time.Minute, Broker: int(seed % brokerCount), AllMembers: true, AllBrokers: true}}
	return p
}
