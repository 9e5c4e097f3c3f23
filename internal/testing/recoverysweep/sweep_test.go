// Package recoverysweep tests that services on Cassandra recover from slow servers. It has only tests.
//
// Each case runs a service with default settings on three fake nodes in virtual time, and delays requests, logins or dials for 30 s.
// In further cases, the delay stays. The nodes keep working on abandoned requests. They have no Paxos and no limit on their capacity,
// so the sweep measures the load that a service sends, but not what that load does to a real server.
//
//	go test ./internal/testing/recoverysweep                                         # a sample, which TENURE_SEED chooses
//	TENURE_SIZE=long go test -v -timeout 1h ./internal/testing/recoverysweep         # the whole grid, with the figures of each case
//	TENURE_SIZE=long go test ./internal/testing/recoverysweep -run /sink/2ms/3s/all  # some cases
package recoverysweep

import (
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const (
	ttl = 15 * time.Second // This is the default of ownership.Timing.
	// bearableDelay is the longest delay of the sweep that must cost no tenure.
	bearableDelay = 3 * time.Second
)

// These are the phases of a case, in their order.
const (
	settleFor  = 15 * time.Second // The members balance their work.
	usualFor   = 10 * interval    // The usual rates are measured.
	slowFor    = 30 * time.Second
	observeFor = 2*ttl + 15*time.Second
)

// joinAfter is when a member joins, counted from the start of the delay.
const joinAfter = 5 * time.Second

func TestRecoverySweep(t *testing.T) {
	testutil.SkipIfShort(t)
	seed := testutil.Seed(t, 1)
	points := sample(seed)
	if testutil.Long(t) {
		points = grid()
	}
	for _, p := range points {
		playInBubble(t, p, seed)
	}
}

// A sink gets most of its rate from large batches, which take too long to simulate for the whole grid.
func TestSinkWithLargeBatchesRecovers(t *testing.T) {
	testutil.FullOnly(t)
	seed := testutil.Seed(t, 1)
	busy := sinkService
	busy.accounts = 1
	busy.batch = 1250
	for _, delay := range delays {
		playInBubble(t, point{busy, 200 * time.Millisecond, delay, allServers, noChange}, seed)
	}
}

func playInBubble(t *testing.T, p point, seed uint64) {
	t.Run(p.String(), func(t *testing.T) {
		t.Parallel()
		testutil.Bubble(t, func(t *testing.T) { play(t, p, seed) })
	})
}

func play(t *testing.T, p point, seed uint64) {
	w := newWorld(t, p)
	var m measurements
	running := w.runAsUsual(&m)
	restore := w.slowDown(p.choices(seed))
	w.changeMembers()
	m.slowRequests = requestRate(running, slowFor)
	restore()
	m.restored = time.Now()

	time.Sleep(observeFor)
	m.observedUntil = time.Now()
	w.finishInput()
	w.stopMembers()
	w.check(m)
}

// runAsUsual starts the service and measures it. It returns the members that keep running when the delay begins.
func (w *world) runAsUsual(m *measurements) (running []*member) {
	w.startService()
	time.Sleep(settleFor)
	m.usualFrom = time.Now()
	m.usualRequests = requestRate(w.members(), usualFor)
	if w.meanwhile == allStart {
		w.stopMembers()
		return nil
	}
	return w.members()
}

// requestRate waits for d, and returns the requests a second that the members have sent to Cassandra meanwhile.
func requestRate(members []*member, d time.Duration) float64 {
	total := func() (n int64) {
		for _, m := range members {
			n += m.network.requests.Load()
		}
		return n
	}
	before := total()
	time.Sleep(d)
	return float64(total()-before) / d.Seconds()
}
