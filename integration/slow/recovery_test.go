package slow

import (
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const (
	slowPeriod = 30 * time.Second
	// requestTimeout is the default of ownership.Timing.RequestTimeout.
	requestTimeout = 2 * time.Second
	// recoveryAccounts is the number of concurrent writes of the service.
	recoveryAccounts = 8
	recoveryShards   = 12
	// ratePeriod is the time over which a rate of deposits is measured.
	ratePeriod = 3 * time.Second
	// catchUpLimit only bounds the test. At twice the rate of the arrivals, a backlog takes as long to clear as it took to form.
	catchUpLimit = 3 * slowPeriod
)

// A slowdown delays all servers for slowPeriod.
type slowdown struct {
	delay time.Duration
	// The delay is added to the round trip between the nodes if betweenNodes is set, and otherwise to their answers.
	betweenNodes bool
	// These are the numbers of replicas that run before the delay, and that start with it.
	runningReplicas, startingReplicas int
}

// TestServiceRecoversFromSlowServers runs a service at half of the rate that it can sustain, and slows all servers for a while.
// The nodes have the regional round trip, so that the sustainable rate depends little on the machine.
func TestServiceRecoversFromSlowServers(t *testing.T) {
	rate := sustainableRate(t) / 2
	for _, c := range []struct {
		name string
		slowdown
	}{
		{"3s", slowdown{delay: 3 * time.Second, runningReplicas: 2}},
		{"1s while a member joins", slowdown{delay: time.Second, runningReplicas: 2, startingReplicas: 1}},
		{"10s while all members start", slowdown{delay: 10 * time.Second, startingReplicas: 3}},
	} {
		t.Run(c.name+" on the answers", func(t *testing.T) { checkRecovery(t, c.slowdown, rate) })
		c.betweenNodes = true
		t.Run(c.name+" between the nodes", func(t *testing.T) {
			testutil.Soak(t)
			checkRecovery(t, c.slowdown, rate)
		})
	}
}

// sustainableRate returns the deposits a second of a leader that never waits for one.
func sustainableRate(t *testing.T) float64 {
	f := newFixture(t, regional)
	defer f.stop()
	w := newWorkload(recoveryAccounts, 0)
	f.startLeader(w)
	time.Sleep(2 * ratePeriod)
	return w.recentRate(ratePeriod)
}

// A recovery is one run of a service, and of plain gocql beside it, through a slowdown.
type recovery struct {
	*fixture
	slowdown
	service       service
	replicas      []*process // The running ones come first.
	plain         *plainProcess
	plainWorkload *workload
}

func checkRecovery(t *testing.T, s slowdown, rate float64) {
	r := newRecovery(t, s, rate)
	usualRequests := r.startRunningReplicas()

	r.setDelay(s.delay)
	for _, p := range r.replicas[s.runningReplicas:] {
		r.service.start(p)
	}
	slowRequests := r.requestRate(slowPeriod)
	r.setDelay(0)
	if s.betweenNodes {
		time.Sleep(s.delay / 2) // The relay still delivers the data on its way late.
	}

	resumed, caughtUp, plainCaughtUp := r.awaitRecovery()
	lost := r.lostTenures()
	testutil.Figure(t, "at %.0f deposits a second, back after %s, caught up after %s (plain gocql %s); "+
		"%.0f requests a second, usually %.0f; %d tenures lost",
		rate, resumed, caughtUp, plainCaughtUp, slowRequests, usualRequests, lost)

	limit := ttl
	if lost > 0 {
		limit = 2 * ttl
	}
	if !resumed.within(limit) {
		t.Errorf("want the former rate, all replicas and all shards within %s after the delay", limit)
	}
	if slowRequests > 2*usualRequests {
		t.Error("the running replicas sent more than twice their usual requests")
	}
	if lost > 0 && s.permitsRenewals() {
		t.Error("tenures were lost, although the servers could answer their renewals in time")
	}
	r.checkBalances(r.service.workload)
}

// permitsRenewals reports whether the servers can answer a renewal within requestTimeout.
func (s slowdown) permitsRenewals() bool {
	if s.betweenNodes {
		const paxosRounds = 4 // Paxos v2 needs fewer.
		return paxosRounds*(regional+s.delay) < requestTimeout
	}
	return s.delay < requestTimeout
}

func newRecovery(t *testing.T, s slowdown, rate float64) *recovery {
	r := &recovery{fixture: newFixture(t, regional), slowdown: s}
	for range s.runningReplicas + s.startingReplicas {
		r.replicas = append(r.replicas, r.newProcess())
	}
	var err error
	r.plain, err = r.connectPlain(nil)
	testutil.Must(t, err)
	r.service.shards = newShardSet(recoveryShards)
	r.service.workload = newWorkload(recoveryAccounts, rate)
	r.plainWorkload = newWorkload(recoveryAccounts, rate)
	r.plain.serve(r.plainWorkload)
	return r
}

// startRunningReplicas waits until the replicas have cleared the backlog of their start, and returns their requests a second.
func (r *recovery) startRunningReplicas() float64 {
	if r.runningReplicas == 0 {
		return 0
	}
	for _, p := range r.replicas[:r.runningReplicas] {
		r.service.start(p)
	}
	testutil.Until(r.t, time.Minute, "the start of the service", func() bool {
		return r.service.isComplete(r.runningReplicas) && r.service.workload.hasCaughtUp()
	})
	return r.requestRate(2 * ratePeriod)
}

func (r *recovery) setDelay(d time.Duration) {
	if r.betweenNodes {
		r.setRoundTrip(regional + d)
		return
	}
	nodes := r.cluster.Addresses()
	r.plain.path.delayAnswers(d, nodes...)
	for _, p := range r.replicas {
		p.path.delayAnswers(d, nodes...)
	}
}

// requestRate waits for a period, and returns the requests a second of the replicas that run before the delay.
func (r *recovery) requestRate(period time.Duration) float64 {
	before := r.requests()
	time.Sleep(period)
	return float64(r.requests()-before) / period.Seconds()
}

func (r *recovery) requests() int {
	total := 0
	for _, p := range r.replicas[:r.runningReplicas] {
		total += p.path.totalRequests()
	}
	return total
}

// awaitRecovery returns the times until the service is complete and has its former rate, until it has cleared its backlog, and
// until plain gocql has cleared its own.
func (r *recovery) awaitRecovery() (resumed, caughtUp, plainCaughtUp wait) {
	w := r.service.workload
	hasResumed := func() bool {
		hasRate := w.recentRate(ratePeriod) >= w.rate || w.hasCaughtUp()
		return hasRate && r.service.isComplete(len(r.replicas))
	}
	began := time.Now()
	var waits sync.WaitGroup
	waits.Go(func() { resumed = waitFor(began, catchUpLimit, hasResumed) })
	waits.Go(func() { caughtUp = waitFor(began, catchUpLimit, w.hasCaughtUp) })
	waits.Go(func() { plainCaughtUp = waitFor(began, catchUpLimit, r.plainWorkload.hasCaughtUp) })
	waits.Wait()
	return resumed, caughtUp, plainCaughtUp
}

func (r *recovery) lostTenures() int {
	lost := 0
	for _, p := range r.replicas {
		lost += p.events.counts().lost
	}
	return lost
}
