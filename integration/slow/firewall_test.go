package slow

import (
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestLeaderOutlastsAFirewallThatForgetsItsConnections(t *testing.T) {
	f := newFixture(t, 0)
	w := newWorkload(1, 20)
	leader := f.startLeader(w)
	time.Sleep(2 * time.Second)

	leader.path.forgetConnections()
	time.Sleep(2*ttl + time.Second) // A tenure that is not renewed is lost after its TTL and its grace period.

	gap := w.longestGap()
	c := leader.events.counts()
	testutil.Figure(t, "forgotten connections: no journal write for %.1f s; %s", gap.Seconds(), c)
	if gap >= ttl || c.lost > 0 {
		t.Fatalf("want a gap below %s, and no lost tenure; the last trouble was: %s", ttl, leader.events.lastTrouble())
	}
	f.checkBalances(w)
}
