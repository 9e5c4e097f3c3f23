package slow

import (
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestLeaderLeavesASlowCoordinator(t *testing.T) {
	const delay, duration = 1500 * time.Millisecond, 30 * time.Second
	f := newFixture(t, 0)
	journalWrites := newWorkload(1, 0)
	leader := f.startLeader(journalWrites)
	plainWrites := newWorkload(1, 0)
	plain, err := f.connectPlain(nil)
	testutil.Must(t, err)
	coordinator := busiestNode(&leader.path)
	plain.serve(plainWrites)

	leader.path.delayAnswers(delay, coordinator)
	plain.path.delayAnswers(delay, coordinator)
	time.Sleep(duration)

	began := time.Now().Add(-duration)
	got := journalWrites.completedSince(began)
	want := plainWrites.completedSince(began)
	testutil.Figure(t, "one node %s late for %s: %d journal writes, with a longest gap of %.1f s; plain gocql %d writes; %s",
		delay, duration, got, journalWrites.longestGap().Seconds(), want, leader.events.counts())
	if got < want {
		t.Error("the leader made fewer writes than plain gocql")
	}
	if !leader.events.namesNode(coordinator) {
		t.Errorf("no TroubleEvent names %s; the last was: %s", coordinator, leader.events.lastTrouble())
	}
	leader.path.delayAnswers(0)
	f.checkBalances(journalWrites)
}

// busiestNode returns the node that gets most requests over a path in the next two seconds.
func busiestNode(p *path) string {
	before := p.requestsByNode()
	time.Sleep(2 * time.Second)
	busiest, most := "", 0
	for node, total := range p.requestsByNode() {
		if recent := total - before[node]; recent > most {
			busiest, most = node, recent
		}
	}
	return busiest
}
