//go:build linux

package schedule_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

const (
	minTicks = 60

	// An orderly restart has at least restartPeriod before it can cause a missed tick. restartTTL is far longer, so a
	// restart that leaves its lock to expire does cause one.
	restartPeriod = 15 * time.Second
	restartTTL    = time.Minute
	ticksPerRound = 3

	faultTTL = 5 * time.Second
)

// Three processes run a job with a fenced effect and an at-most-once job with a plain one. The first phase has only
// orderly restarts. The second has kills and freezes, and a period so short that they cause missed ticks.
func TestEveryTickOnce(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, b backend) {
		rounds := testutil.Sized(1, 5)
		f := newFleet(t, b)
		creator := f.spec.Backend.replica(t)
		f.launchAll()
		start := time.Now()
		f.timetable = &timetable{
			First:      start.Add(time.Second).UTC().Truncate(time.Millisecond),
			SlowTicks:  rounds * ticksPerRound,
			SlowPeriod: restartPeriod,
			FastPeriod: testutil.Sized(750*time.Millisecond, 2*time.Second),
		}
		creator.create(start, f.timetable, f.spec.FencedJob, f.spec.AtMostOnceJob)
		creator.close()
		for round := range rounds {
			nextTTL := restartTTL
			if round == rounds-1 {
				nextTTL = faultTTL
			}
			f.restartRound(round*ticksPerRound, nextTTL)
		}
		f.wantNoCrashBefore(f.timetable.tick(f.timetable.SlowTicks - 1)) // That tick runs with the short TTL.

		for range testutil.Sized(1, 2) {
			f.faultRound()
		}
		end := f.timetable.tick(minTicks - 1)
		if now := time.Now(); now.After(end) {
			end = now
		}
		lastFenced := f.awaitSuccess(f.spec.FencedJob, end)
		lastAtMostOnce := f.awaitSuccess(f.spec.AtMostOnceJob, end)
		f.stopAll()
		f.checkFenced(lastFenced)
		f.checkAtMostOnce(lastAtMostOnce)
	})
}

func newFleet(t *testing.T, b backend) *fleet {
	b.Timing = ownership.Timing{TTL: restartTTL}
	f := &fleet{t: t, spec: workerSpec{Backend: b, Effects: onCassandra(t), FencedJob: unique("fenced"), AtMostOnceJob: unique("plain")}}
	t.Cleanup(func() {
		if t.Failed() {
			f.logReports()
		}
	})
	return f
}

// restartRound takes ticksPerRound ticks, from the one with the index first. The workers that it leaves have nextTTL.
func (f *fleet) restartRound(first int, nextTTL time.Duration) {
	job := f.spec.FencedJob
	before := f.setTrap(job, beforeEffect, f.timetable.tick(first))
	after := f.setTrap(job, afterEffect, f.timetable.tick(first))
	second := f.setTrap(job, beforeEffect, f.timetable.tick(first+1))
	if first == 0 { // The traps must be set before the first run.
		f.runAll()
	}

	// The first tick's worker restarts before the effect, and its successor after the effect.
	for _, tr := range []*trap{before, after} {
		run := f.awaitCaught(tr)
		run.from.Leave()
		f.replace(run.from)
	}

	// All workers restart during the second tick.
	f.awaitCaught(second)
	f.stopAll()
	f.launchAll()
	f.runAll()
	f.awaitBothJobs(f.timetable.tick(first + 1))

	// All workers restart between runs, and none runs the jobs when the third tick becomes due.
	third := f.timetable.tick(first + 2)
	f.stopAll()
	f.spec.Backend.Timing.TTL = nextTTL
	f.launchAll()
	time.Sleep(time.Until(third))
	f.runAll()
	f.awaitBothJobs(third)
}

// awaitBothJobs waits until neither job can miss the tick any more.
func (f *fleet) awaitBothJobs(tick time.Time) {
	f.awaitSuccess(f.spec.FencedJob, tick)
	f.awaitEvent("the start of the at-most-once tick", func(o observed) bool {
		return o.Job == f.spec.AtMostOnceJob && !o.Tick.Before(tick)
	})
}

// wantNoCrashBefore checks that the runs of all earlier ticks recorded their results.
func (f *fleet) wantNoCrashBefore(tick time.Time) {
	for _, o := range f.find(func(o observed) bool { return o.Kind == crashed && o.Tick.Before(tick) }) {
		f.t.Errorf("an orderly restart left no result: %s", o.Text)
	}
}

// faultRound injects each kind of fault once. Each step returns only when its fault has hit.
func (f *fleet) faultRound() {
	faults := []func(){
		func() { f.killRun(beforeEffect) },
		func() { f.killRun(afterEffect) },
		func() { f.freezeRun(beforeEffect) },
		func() { f.freezeRun(afterEffect) },
		f.killAtMostOnceRun,
		f.killIdle,
		f.freezeIdle,
	}
	for _, inject := range faults {
		inject()
		f.awaitSuccess(f.spec.FencedJob, time.Now())
	}
}

// catchRun holds a run of a tick that no earlier fault has affected.
func (f *fleet) catchRun(job string, point eventKind) observed {
	return f.awaitCaught(f.setTrap(job, point, time.Now()))
}

func (f *fleet) killRun(point eventKind) {
	run := f.catchRun(f.spec.FencedJob, point)
	run.from.Kill()
	f.replace(run.from)
	f.awaitRetry(run)
}

func (f *fleet) freezeRun(point eventKind) {
	run := f.catchRun(f.spec.FencedJob, point)
	run.from.Freeze()
	thawAt := time.Now().Add(faultTTL)
	f.awaitRetry(run)
	time.Sleep(time.Until(thawAt))
	run.from.Thaw()
	run.from.send(command{Resume: run.Job})
	f.awaitEvent("the end of the thawed run", func(o observed) bool { return o.from == run.from && o.is(returned, run) })
	if point == beforeEffect {
		f.awaitEvent("that the fence refused the thawed run", func(o observed) bool {
			return o.from == run.from && o.is(written, run) && o.Text == fence.Stale.String()
		})
	}
}

// awaitRetry waits until another worker has reported the run's tick as unfinished, and has attempted it again.
func (f *fleet) awaitRetry(run observed) {
	f.awaitEvent("the unknown result", func(o observed) bool { return o.is(crashed, run) })
	verdicts := []string{fence.Duplicate.String()}
	if run.Kind == beforeEffect { // It can still be Duplicate, if an attempt in between timed out.
		verdicts = append(verdicts, fence.Accepted.String())
	}
	f.awaitEvent(fmt.Sprint("a second attempt with a verdict of ", verdicts), func(o observed) bool {
		return o.from != run.from && o.is(written, run) && slices.Contains(verdicts, o.Text)
	})
}

func (f *fleet) killAtMostOnceRun() {
	run := f.catchRun(f.spec.AtMostOnceJob, afterEffect)
	run.from.Kill()
	f.replace(run.from)
	f.awaitEvent("that the killed run is given up", func(o observed) bool { return o.is(givenUp, run) })
}

// killIdle repeats the kill if its worker had just begun a run.
func (f *fleet) killIdle() {
	for hit := false; !hit; {
		p := f.awaitIdle()
		p.Kill()
		hit = f.isIdle(p)
		f.replace(p)
	}
}

// freezeIdle repeats the freeze if its worker had just begun a run.
func (f *fleet) freezeIdle() {
	for hit := false; !hit; {
		p := f.awaitIdle()
		p.Freeze()
		f.awaitSuccess(f.spec.FencedJob, time.Now().Add(faultTTL))
		hit = f.isIdle(p)
		p.Thaw()
	}
}

// is reports whether the event has the kind, and belongs to the run's tick.
func (o observed) is(kind eventKind, run observed) bool {
	return o.Kind == kind && o.Job == run.Job && o.Tick.Equal(run.Tick)
}
