package slow

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestSimultaneousCandidatesElectALeader(t *testing.T) {
	for _, c := range []struct{ roundTrip, limit time.Duration }{
		{regional, electionLimit},
		{continental, 3 * electionLimit},
	} {
		t.Run(c.roundTrip.String(), func(t *testing.T) {
			elected := elect(newFixture(t, c.roundTrip), crowd, c.limit+electionLimit)
			plain := electPlain(newFixture(t, c.roundTrip), crowd, c.limit+electionLimit)
			testutil.Figure(t, "%d candidates at %s: the slowest election took %s; INSERT IF NOT EXISTS %s", crowd, c.roundTrip, elected, plain)
			if !elected.within(c.limit) {
				t.Errorf("the election took %s, want at most %s", elected, c.limit)
			}
		})
	}
}

func TestCandidatesThatSaturateANodeElectALeader(t *testing.T) {
	testutil.Soak(t)
	const candidates, limit = 300, 2 * ttl
	elected := elect(newFixtureOn(t, cluster.Cassandra{Nodes: 1}), candidates, 2*limit)
	testutil.Figure(t, "%d candidates on one node: the slowest election took %s", candidates, elected)
	if !elected.within(limit) {
		t.Errorf("the election took %s, want at most %s", elected, limit)
	}
}

func TestStandbysReplaceACrashedLeader(t *testing.T) {
	// A session ends up to a second after its TTL, because Cassandra counts in whole seconds.
	const limit = ttl + time.Second + electionLimit
	f := newFixture(t, regional)
	standbys := f.openProcesses(crowd)
	leader := f.openProcess()
	e := newElection(f)
	e.enter(leader)
	testutil.Until(t, electionLimit, "the first leader", e.hasLeader)
	e.enter(standbys...)
	time.Sleep(5 * time.Second) // The standbys join the queue.
	if e.hasSuccessor() {
		t.Fatalf("the standbys have disturbed a healthy leader: %s", leader.events.counts())
	}

	leader.path.cut()
	failover := waitFor(time.Now(), limit+electionLimit, e.hasSuccessor)
	testutil.Figure(t, "%d standbys at %s: a new leader %s after the crash", crowd, regional, failover)
	if !failover.within(limit) {
		t.Errorf("the failover took %s, want at most %s", failover, limit)
	}
}

func TestWatchersDoNotDelayAHandover(t *testing.T) {
	f := newFixture(t, regional)
	watchers := f.openProcesses(crowd)
	leader := f.openProcess()
	standby := f.openProcess()
	e := newElection(f)
	tenure, err := leader.db.Acquire(f.ctx, e.resource)
	testutil.Must(t, err)
	e.enter(standby)

	seen := make([]atomic.Value, crowd)
	for i, p := range watchers {
		f.background(func(ctx context.Context) error {
			for holder, err := range p.db.Watch(ctx, e.resource) {
				if err == nil {
					seen[i].Store(holder.Owner.Name)
				}
			}
			return nil
		})
	}
	allSee := func(owner *process) func() bool {
		return func() bool {
			for i := range seen {
				if seen[i].Load() != owner.name {
					return false
				}
			}
			return true
		}
	}
	testutil.Until(t, 3*electionLimit, "all watchers to see the first leader", allSee(leader))

	began := time.Now()
	f.background(tenure.Release)
	handover := waitFor(began, 2*electionLimit, e.hasLeader)
	noticed := waitFor(began, 2*electionLimit, allSee(standby))
	testutil.Figure(t, "%d watchers at %s: the handover took %s, and all saw it after %s", crowd, regional, handover, noticed)
	if !handover.within(electionLimit) || !noticed.within(electionLimit) {
		t.Errorf("want the handover, and the news of it, within %s", electionLimit)
	}
	for _, p := range []*process{leader, standby} {
		if c := p.events.counts(); c.suspected+c.lost > 0 {
			t.Errorf("the watchers have disturbed a leader: %s", c)
		}
	}
}
