//go:build linux

package schedule_test

import (
	"fmt"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// outcome is what became of one tick.
type outcome struct {
	tick     time.Time
	orderly  bool // The tick is in the phase with only orderly restarts.
	effects  int
	attempts int
	missed   bool
	givenUp  bool
}

// outcomes compares the workers' reports with the job's rows in table, for the ticks up to last.
func (f *fleet) outcomes(job, table string, last time.Time) []outcome {
	effects := f.readEffects(job, table)
	events := f.find(func(o observed) bool { return o.Job == job })
	var all []outcome
	for index := 0; !f.timetable.tick(index).After(last); index++ {
		tick := f.timetable.tick(index)
		out := outcome{tick: tick, orderly: index < f.timetable.SlowTicks, effects: effects[tick.UnixMilli()]}
		delete(effects, tick.UnixMilli())
		for _, e := range events {
			switch {
			case e.Kind == missed && !tick.Before(e.Tick) && tick.Before(e.Before):
				out.missed = true
			case e.Kind == beforeEffect && e.Tick.Equal(tick):
				out.attempts++
			case e.Kind == givenUp && e.Tick.Equal(tick):
				out.givenUp = true
			}
		}
		all = append(all, out)
	}
	for millis := range effects {
		if millis <= last.UnixMilli() {
			f.t.Errorf("%s has an effect for %v, which is not a tick", job, time.UnixMilli(millis))
		}
	}
	return all
}

// readEffects returns the number of rows for each tick, by its Unix time in milliseconds.
func (f *fleet) readEffects(job, table string) map[int64]int {
	db := f.spec.Effects.session(f.t)
	effects := map[int64]int{}
	testutil.Await(f.t, patience, func() error {
		clear(effects)
		rows := db.Query("SELECT tick FROM "+sharedKeyspace+"."+table+" WHERE job = ?", job).Consistency(gocql.Quorum).Iter()
		var tick *int64
		for rows.Scan(&tick) {
			if tick != nil { // The rows of operation ids have none.
				effects[*tick]++
			}
		}
		return rows.Close()
	})
	return effects
}

func (f *fleet) checkFenced(last time.Time) {
	outcomes := f.outcomes(f.spec.FencedJob, fencedTable, last)
	var applied, retried, skipped int
	for _, o := range outcomes {
		switch {
		case o.givenUp:
			f.t.Errorf("a fenced tick was given up: %s", o)
		case o.missed && o.orderly:
			f.t.Errorf("orderly restarts missed a fenced tick: %s", o)
		case o.missed && o.effects == 0 && o.attempts == 0:
			skipped++
		case !o.missed && o.effects == 1:
			applied++
		default:
			f.t.Errorf("a fenced tick must either have one effect or be reported as missed: %s", o)
		}
		if o.attempts > 1 && o.effects == 1 {
			retried++
		}
	}
	if len(outcomes) < minTicks || retried == 0 || skipped == 0 {
		f.t.Errorf("want at least %d ticks, with a retried one and a missed one", minTicks)
	}
	testutil.Figure(f.t, "fenced job: %d ticks, %d with one effect (%d after several attempts), %d reported as missed; %d ticks with only orderly restarts",
		len(outcomes), applied, retried, skipped, f.timetable.SlowTicks)
}

func (f *fleet) checkAtMostOnce(last time.Time) {
	outcomes := f.outcomes(f.spec.AtMostOnceJob, plainTable, last)
	var applied, abandoned, skipped int
	for _, o := range outcomes {
		switch {
		case o.attempts > 1 || o.effects > 1:
			f.t.Errorf("an at-most-once tick was repeated: %s", o)
		case o.missed && o.orderly:
			f.t.Errorf("orderly restarts missed an at-most-once tick: %s", o)
		case o.missed && o.attempts == 0:
			skipped++
		case !o.missed && o.givenUp:
			abandoned++
		case !o.missed && o.effects == 1:
			applied++
		default:
			f.t.Errorf("an at-most-once tick must either run or be reported as missed: %s", o)
		}
	}
	testutil.Figure(f.t, "at-most-once job: %d ticks, %d completed, %d given up, %d reported as missed", len(outcomes), applied, abandoned, skipped)
}

func (o outcome) String() string {
	return fmt.Sprintf("tick %s, %d effects, %d attempts, missed %t, given up %t", o.tick.Format(time.RFC3339Nano), o.effects, o.attempts, o.missed, o.givenUp)
}
