package schedule_test

import (
	"context"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/schedule"
)

func (f *fleet) startEvery(name string, period time.Duration) *replica {
	f.job.Schedule = schedule.Every(period)
	return f.start(name)
}

func (f *fleet) record() jobs.Record {
	record, err := jobs.Decode(f.stored())
	testutil.Must(f.t, err)
	return record
}

func TestARemovedCanaryLeavesNoSchedule(t *testing.T) {
	for _, period := range []time.Duration{10 * time.Minute, 24 * time.Hour} {
		bubble(t, time.Hour, func(t *testing.T, f *fleet) {
			old := f.start("old")
			until(time.Minute)
			canary := f.startEvery("canary", period)
			until(2 * time.Minute)
			canary.crash()
			until(2*time.Minute + 8*time.Second)
			old.stop()
			until(time.Hour + time.Minute)
			f.startEvery("restarted", time.Hour)
			until(time.Hour + 2*time.Minute)
			f.wantTicks(time.Minute, 60)
		})
	}
}

// Without hints, the old replica hears no announcement.
func TestARollingChangeEndsWithTheNewSchedule(t *testing.T) {
	for _, hints := range []bool{true, false} {
		bubble(t, time.Minute, func(t *testing.T, f *fleet) {
			old := f.start("old")
			until(30 * time.Second)
			first := f.startEvery("new", time.Hour)
			if !hints {
				old.store.Inject(memory.Fault{Op: memory.OpHints, Mode: memory.Reject, Times: -1})
				first.store.Inject(memory.Fault{Op: memory.OpHints, Mode: memory.Reject, Times: -1})
			}
			until(2*time.Minute + time.Second)
			old.stop()
			until(5 * time.Minute)
			if next := f.record().Next.Sub(epoch); next != time.Hour {
				t.Errorf("the record's next tick is at %v", next)
			}
			f.start("second")
			until(time.Hour + time.Minute)
			f.wantTicks(time.Minute, 1, 2, 60)
		})
	}
}

func TestAReplicaThatReplacesTheLastOldOneRunsNoOldTick(t *testing.T) {
	for stop := 20 * time.Second; stop < 30*time.Second; stop += time.Second {
		bubble(t, time.Second, func(t *testing.T, f *fleet) {
			old := f.start("old")
			until(1500 * time.Millisecond)
			f.startEvery("new", time.Hour)
			until(stop + 500*time.Millisecond)
			old.stop()
			ran := len(f.all())
			time.Sleep(time.Second)
			f.start("second")
			until(time.Minute)
			if later := f.all()[ran:]; len(later) > 0 {
				t.Errorf("after the stop at %v: %v", stop, later)
			}
		})
	}
}

func TestSchedulesAreStoredAtABoundedRateAndOnlyWhileTheyDiffer(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.start("a")
		b := f.startEvery("b", 2*time.Hour)
		until(5 * time.Minute)
		b.stop()
		until(6 * time.Minute)
		settled := f.stored().Revision
		until(59 * time.Minute)
		if now := f.stored().Revision; settled > 2*60+3 || now != settled {
			t.Errorf("%d writes, and %d more after the difference had ended", settled, now-settled)
		}
		if n := len(reported[error](f)); n != 2 {
			t.Errorf("reported:\n%s", f.troubleText())
		}
	})
}

func TestAPauseEndsTheRetriesOfARequestedRun(t *testing.T) {
	for _, end := range []string{"failed", "fails", "shutdown", "crash"} {
		for _, pausedBefore := range []bool{false, true} {
			bubble(t, time.Hour, func(t *testing.T, f *fleet) {
				t.Log(end, pausedBefore)
				f.work = func(ctx context.Context, _ attempt) error {
					if end != "failed" {
						_ = sleep(ctx, time.Minute)
					}
					return errWork
				}
				a := f.start("a")
				if pausedBefore {
					f.do(schedule.Pause)
				}
				f.do(runNow)
				f.do(schedule.Pause)
				switch end {
				case "shutdown":
					a.stop()
				case "crash":
					a.crash()
				}
				f.start("b")
				until(10 * time.Minute)
				f.do(schedule.Resume)
				until(20 * time.Minute)
				f.wantTicks(time.Hour, 0)
			})
		}
	}
}

func TestRunNowReportsItsRunAfterAForget(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.start("a")
		own, store := f.operator()
		result := make(chan error)
		go func() { result <- runNow(t.Context(), own, f.job.Name) }()
		until(time.Second)
		store.Cut()
		until(5 * time.Second)
		f.do(schedule.Forget)
		until(10 * time.Second) // The replica stores the job again.
		store.Heal()
		testutil.Must(t, <-result)
		f.wantTicks(time.Hour, 0)
	})
}

func TestAResumedJobWithoutAProcessBecomesOverdue(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		a := f.start("a")
		until(time.Hour + time.Minute)
		f.do(schedule.Pause)
		a.stop()
		for _, resumed := range []time.Duration{3*time.Hour + time.Minute, 5 * time.Hour} {
			until(resumed)
			f.do(schedule.Resume)
			record := f.record()
			if due := record.Due(record.ExpectedTick(time.Now())).Sub(epoch); due != resumed.Truncate(time.Hour)+time.Hour {
				t.Errorf("resumed at %v, and due at %v", resumed, due)
			}
			f.do(schedule.Pause)
		}
	})
}

func TestATickThatWasDueBeforeAPauseIsNotSkipped(t *testing.T) {
	for name, c := range map[string]struct {
		calls  []int // The minutes of alternating pauses and resumes.
		start  int   // When a replica starts.
		want   []int
		missed int64
	}{
		"a short pause":             {[]int{15, 16}, 17, []int{10, 20, 30, 40, 50, 60}, 0},
		"a long pause":              {[]int{15, 45}, 47, []int{10, 50, 60}, 0},
		"a start during the pause":  {[]int{15, 45}, 17, []int{10, 50, 60}, 0},
		"several ticks were due":    {[]int{25, 45}, 47, []int{20, 50, 60}, 1},
		"a later tick is due":       {[]int{15, 45}, 55, []int{50, 60}, 1},
		"between two pauses":        {[]int{5, 15, 25, 45}, 47, []int{20, 50, 60}, 0},
		"before two pauses":         {[]int{15, 25, 26, 45}, 47, []int{10, 50, 60}, 0},
		"no tick outside of pauses": {[]int{5, 25, 26, 45}, 47, []int{50, 60}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 10*time.Minute, func(t *testing.T, f *fleet) {
				f.start("a").stop()
				next := 0
				for minute := range 62 {
					until(time.Duration(minute) * time.Minute)
					if minute == c.start {
						f.start("b")
					}
					if next < len(c.calls) && minute == c.calls[next] {
						f.do([]call{schedule.Pause, schedule.Resume}[next%2])
						next++
					}
				}
				f.wantTicks(time.Minute, c.want...)
				if missed := f.record().Missed; missed != c.missed {
					t.Errorf("%d ticks were missed, want %d", missed, c.missed)
				}
			})
		})
	}
}
