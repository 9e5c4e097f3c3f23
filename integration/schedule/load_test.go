//go:build linux

package schedule_test

import (
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// The limit is 30 requests a second for 1,000 jobs, over all three replicas. Running that many once is too much load for CI,
// which has a tenth of the jobs. It also allows each replica only a tenth of what that limit leaves for its jobs.
func TestIdleRequests(t *testing.T) {
	const (
		limit     = 30.0
		limitJobs = 1000
	)
	if !testutil.Full() { // The full size would slow the other tests down.
		t.Parallel()
	}
	onBoth(t, func(t *testing.T, b backend) {
		names := uniqueNames(testutil.Sized(limitJobs/10, limitJobs))
		window := testutil.Sized(12*time.Second, 70*time.Second) // The long one includes an audit of the grants.
		shared := new(link)
		replicas := []*replica{b.replicaVia(t, shared), b.replicaVia(t, shared), b.replicaVia(t, shared)}
		for _, r := range replicas {
			lock, err := r.own.Acquire(bounded(t), unique("lock")) // It opens the session.
			testutil.Must(t, err)
			testutil.Must(t, lock.Release(bounded(t)))
		}
		base := shared.rate(6 * time.Second)

		l := newLedger(t)
		now := time.Now()
		ticks := dailyFrom(now.Add(time.Second))
		replicas[0].create(now, ticks, names...)
		replicas[0].run(l, ticks, names...)
		replicas[0].awaitCompleted(names...)
		for _, r := range replicas[1:] {
			r.run(l, ticks, names...)
			for _, name := range names {
				r.awaitSeen(name, ticks.Next(now))
			}
		}
		time.Sleep(3 * time.Second) // The last releases are not idle traffic.
		rate := shared.rate(window)
		testutil.Figure(t, "%.1f requests a second with %d idle jobs, and %.1f without jobs", rate, len(names), base)
		sumOfLimits := limit * float64(len(replicas))
		if allowed := min(limit, base+(sumOfLimits-base)*float64(len(names))/limitJobs); rate >= allowed {
			t.Errorf("want under %.1f requests a second", allowed)
		}
		l.wantOneRun(names...)
	})
}

// rate returns the requests per second over the next window.
func (l *link) rate(window time.Duration) float64 {
	before := l.requests.Load()
	start := time.Now()
	time.Sleep(window)
	return float64(l.requests.Load()-before) / time.Since(start).Seconds()
}

// Three replicas have 1,000 jobs with the same tick.
func TestBurst(t *testing.T) {
	cluster.FullOnly(t)
	onEach(t, func(t *testing.T, b backend) {
		names := uniqueNames(1000)
		replicas := []*replica{b.replica(t), b.replica(t), b.replica(t)}
		requests := func() (sum int64) {
			for _, r := range replicas {
				sum += r.link.requests.Load()
			}
			return sum
		}
		now := time.Now()
		tick := now.Add(time.Minute) // The replicas have read all records by then.
		replicas[0].create(now, dailyFrom(tick), names...)
		l := newLedger(t)
		for _, r := range replicas {
			r.run(l, dailyFrom(tick), names...)
		}
		time.Sleep(time.Until(tick))
		before := requests()
		for _, name := range names {
			for _, r := range replicas {
				r.awaitSeen(name, tick)
			}
		}
		took := time.Since(tick)
		sent := requests() - before
		replicas[0].awaitCompleted(names...)

		l.wantOneRun(names...)
		troubles := 0
		for _, r := range replicas {
			r.wantNoLostSession()
			troubles += len(r.reported())
		}
		testutil.Figure(t, "%d runs in %v, %.1f requests a run over all replicas, %d reports to OnTrouble",
			len(names), took.Round(100*time.Millisecond), float64(sent)/float64(len(names)), troubles)
	})
}
