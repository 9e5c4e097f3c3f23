//go:build linux

package schedule_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
)

// replica is an Ownership in the test's own process. It is also its own hook.
type replica struct {
	t     testing.TB
	own   ownership.Ownership
	store jobstore.Store
	link  *link
	close func()

	mu           sync.Mutex
	troubles     []error
	lostSessions []error
	due          map[string]time.Time
}

// replica returns a replica that is closed with the test.
func (b backend) replica(t testing.TB) *replica {
	t.Helper()
	return b.replicaVia(t, new(link))
}

func (b backend) replicaVia(t testing.TB, via *link) *replica {
	t.Helper()
	r := &replica{t: t, link: via, due: map[string]time.Time{}}
	testutil.Await(t, patience, func() (err error) { // A server may not know a new topic or table yet.
		r.own, r.close, err = b.open(bounded(t), r, via)
		return err
	})
	t.Cleanup(r.close)
	r.store = jobstore.BackendOf(r.own).Store
	return r
}

func (r *replica) OnTrouble(e ownership.TroubleEvent) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.troubles = append(r.troubles, e.Err)
}

func (r *replica) OnSession(e ownership.SessionEvent) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.Cause != nil {
		r.lostSessions = append(r.lostSessions, e.Cause)
	}
}

func (r *replica) OnDue(e schedule.DueEvent) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.due[e.Name] = e.Due
}

func (r *replica) reported() []error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.troubles)
}

func (r *replica) wantNoLostSession() {
	r.t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.lostSessions) > 0 {
		r.t.Errorf("a replica lost sessions: %v", r.lostSessions)
	}
}

// wantNotMissed checks that the replica has reported none of the ticks as missed.
func (r *replica) wantNotMissed(ticks []time.Time) {
	r.t.Helper()
	for _, err := range r.reported() {
		skipped, ok := errors.AsType[*schedule.MissedError](err)
		if ok && slices.ContainsFunc(ticks, func(tick time.Time) bool { return !tick.Before(skipped.First) && tick.Before(skipped.Before) }) {
			r.t.Errorf("the ticks %v have run, but a replica reports: %v", ticks, err)
		}
	}
}

// lastRun reads the job's last attempt.
func (r *replica) lastRun(name string) (jobs.Run, error) {
	entry, err := r.store.LoadJob(r.t.Context(), name)
	if err != nil {
		return jobs.Run{}, err
	}
	record, err := jobs.Decode(entry)
	return record.Run, err
}

// awaitSeen waits until the replica knows that the tick has run.
func (r *replica) awaitSeen(name string, tick time.Time) {
	r.t.Helper()
	testutil.Await(r.t, patience, func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		if !r.due[name].After(tick) {
			return fmt.Errorf("%s is due at %v, want a time after %v", name, r.due[name], tick)
		}
		return nil
	})
}

// run runs jobs that only note their ticks in the ledger, until the test ends or stop is called.
func (r *replica) run(l *ledger, ticks schedule.Schedule, names ...string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, name := range names {
		running.Go(func() {
			err := schedule.Run(ctx, r.own, l.job(name, ticks))
			if !errors.Is(err, context.Canceled) {
				r.t.Errorf("Run of %s returned %v", name, err)
			}
		})
	}
	stop = func() {
		cancel()
		running.Wait()
	}
	r.t.Cleanup(stop)
	return stop
}

// create stores jobs without running them. Every tick after since then counts, however long a replica takes to start.
func (r *replica) create(since time.Time, ticks schedule.Schedule, names ...string) {
	r.t.Helper()
	for _, name := range names {
		client := r.client(name, ticks, func() time.Time { return since })
		client.Now = func() time.Time { return time.Now().UTC() }
		testutil.Await(r.t, patience, func() error { return client.Register(r.t.Context()) })
	}
}

// client returns the layer below schedule.Run, with its own clock.
func (r *replica) client(name string, ticks schedule.Schedule, now func() time.Time) *jobs.Client {
	return jobs.NewClient(jobs.Job{Name: name, Next: ticks.Next}, jobstore.BackendOf(r.own), silent{}, now)
}

// silent is a jobs.Reporter that drops its reports.
type silent struct{}

func (silent) Missed(jobs.Run)            {}
func (silent) Incomplete(jobs.Run, error) {}
func (silent) Warn(error)                 {}

func (r *replica) awaitCompleted(names ...string) {
	r.t.Helper()
	for _, name := range names {
		testutil.Await(r.t, patience, func() error {
			run, err := r.lastRun(name)
			if err == nil && run.Result != jobs.Completed {
				return fmt.Errorf("%s has not completed a run: %+v; reported: %v", name, run, r.reported())
			}
			return err
		})
	}
}

// dailyFrom is a schedule whose first tick is that time.
type dailyFrom time.Time

func (d dailyFrom) Next(t time.Time) time.Time {
	tick := time.Time(d).UTC()
	for !tick.After(t) {
		tick = tick.Add(24 * time.Hour)
	}
	return tick
}
