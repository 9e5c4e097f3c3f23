package schedule_test

import (
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/ownership/schedule"
)

// The memory backend has no clock of its own, like Kafka.

const hoursPerYear = 365 * 24

// ticksOf returns the ticks that one replica has attempted, in hours.
func (f *fleet) ticksOf(replica string) (hours []int) {
	for _, a := range f.all() {
		if a.replica == replica {
			hours = append(hours, int(a.tick/time.Hour))
		}
	}
	return hours
}

func TestAClockAYearAheadCancelsNoRun(t *testing.T) {
	for _, first := range []bool{false, true} {
		bubble(t, time.Hour, func(t *testing.T, f *fleet) {
			t.Log("it creates the job:", first)
			if !first {
				f.start("creator").stop()
			}
			ahead := f.startWithClock("ahead", hoursPerYear*time.Hour)
			right := f.start("right")
			until(3*time.Hour + time.Minute)
			ahead.stop()
			until(5*time.Hour + time.Minute)
			right.stop()
			until(9*time.Hour + time.Minute) // A downtime of the right replicas does not close the gap.
			f.start("right")
			until(10*time.Hour + time.Minute)
			if got := f.ticksOf("right"); len(got) != 7 || got[0] != 1 || got[5] != 9 {
				t.Fatalf("the replica with the right clock ran %v", got)
			}
			seen := map[time.Duration]bool{}
			for _, a := range f.all() {
				if seen[a.tick] {
					t.Errorf("tick %v ran twice", a.tick)
				}
				seen[a.tick] = true
			}
			if f.count(schedule.ErrClock) == 0 {
				t.Error("the wrong clock was not reported")
			}
		})
	}
}

func TestAJobFollowsAClockThatIsCorrected(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		a := f.start("a")
		until(time.Hour + 10*time.Minute)
		a.offset.Store(int64(5 * time.Hour))
		until(time.Hour + 11*time.Minute)
		f.wantTicks(time.Hour, 1, 6)
		a.offset.Store(0)
		until(7*time.Hour + time.Minute)
		f.wantTicks(time.Hour, 1, 6, 2, 3, 4, 5, 7) // Tick 6 has completed.
	})
}

func TestAFailedTickOfTheFutureIsNotRetried(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.work = failAfter(100 * time.Hour)
		f.start("creator").stop()
		f.startWithClock("ahead", hoursPerYear*time.Hour).stop()
		f.start("right")
		until(2*time.Hour + time.Minute)
		f.wantTicks(time.Hour, hoursPerYear, 1, 2)
	})
}

func TestAClockThatIsBehindRepeatsNoTick(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		right := f.start("right")
		until(10*time.Hour + time.Minute)
		right.stop()
		f.startWithClock("behind", -5*time.Hour)
		until(12 * time.Hour)
		f.wantTicks(time.Hour, sequence(1, 10)...)
		if n := f.count(schedule.ErrClock); n < 100 || !strings.Contains(f.troubleText(), "runs nothing until 2000-01-01T10:00:00Z") {
			t.Fatalf("%d reports: %.300s", n, f.troubleText())
		}
	})
}

// The slower replica starts just before the tick at which the other one ends a downtime.
func TestASmallDifferenceRunsNoMissedTick(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.start("creator").stop()
		until(5 * time.Hour)
		f.start("right")
		f.startWithClock("slower", -30*time.Second)
		until(5*time.Hour + 2*time.Minute)
		f.wantTicks(time.Hour, 5)
		if f.count(schedule.ErrClock) != 0 || strings.Contains(f.troubleText(), "slower:") {
			t.Fatalf("reported:\n%s", f.troubleText())
		}
	})
}
