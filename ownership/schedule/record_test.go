package schedule_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/schedule"
)

// Each write of two ticks meets each fault.
func TestFaultsOfTheRecordRepeatAndLoseNothing(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, mode := range []memory.Mode{memory.Lose, memory.LoseAnswer, memory.Late, memory.Reject, memory.Slow, memory.SlowAnswer, memory.Hang} {
		for nth := 1; nth <= 4; nth++ {
			for _, atMostOnce := range []bool{false, true} {
				bubble(t, time.Minute, func(t *testing.T, f *fleet) {
					t.Log(mode, nth, atMostOnce)
					f.job.AtMostOnce = atMostOnce
					a := f.startWithClock("a", time.Second)
					a.store.Inject(memory.Fault{Op: memory.OpSaveJob, Mode: mode, Nth: nth, Times: 2, Delay: 70 * time.Second})
					f.start("b")
					until(5*time.Minute + 30*time.Second)
					f.wantTicks(time.Minute, sequence(1, 5)...)
				})
			}
		}
	}
}

func TestALateResultDoesNotMoveTheRecordBack(t *testing.T) {
	bubble(t, time.Minute, func(t *testing.T, f *fleet) {
		a := f.start("a")
		a.store.Inject(memory.Fault{Op: memory.OpSaveJob, Mode: memory.Late, Nth: 2, Times: -1})
		until(time.Minute + time.Second)
		a.crash()
		b := f.start("b")
		until(4*time.Minute + 10*time.Second)
		b.stop()
		if a.store.Deliver() == 0 {
			t.Fatal("no write was late")
		}
		f.start("c")
		until(5*time.Minute + 10*time.Second)
		f.wantTicks(time.Minute, 1, 1, 2, 3, 4, 5)
	})
}

// a is frozen between its claim and its read, and reads the record while b runs the tick.
func TestAFormerOwnerDoesNotTouchItsSuccessorsRun(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.work = func(ctx context.Context, _ attempt) error { return sleep(ctx, 10*time.Minute) }
		a := f.start("a")
		a.store.Inject(memory.Fault{Op: memory.OpRenew, Mode: memory.Lose, Times: -1})
		var claimed atomic.Bool
		var freeze sync.Once
		a.store.Observe(func(r memory.Request) {
			if r.Op == memory.OpClaim {
				claimed.Store(true)
			}
			if r.Op == memory.OpLoadJob && r.Answered && claimed.Load() {
				freeze.Do(func() { time.Sleep(time.Minute) })
			}
		})
		until(time.Hour + time.Second)
		f.start("b")
		until(time.Hour + 30*time.Minute)
		f.wantTicks(time.Hour, 1)
		if errs := reported[*schedule.RunError](f); len(errs) != 0 {
			t.Fatalf("reported %v", errs)
		}
	})
}

// The other replica reconnects first.
func TestAResultIsRecordedAfterAnOutage(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.work = func(ctx context.Context, _ attempt) error { return sleep(ctx, 2*time.Second) }
		a := f.start("a")
		until(time.Hour + time.Second)
		b := f.start("b")
		a.store.Cut()
		b.store.Cut()
		until(time.Hour + 5*time.Minute)
		b.store.Heal()
		time.Sleep(6 * time.Second)
		a.store.Heal()
		until(time.Hour + 10*time.Minute)
		f.wantTicks(time.Hour, 1)
		f.wantDue("a", 2*time.Hour)
	})
}

func TestAnUnreadableRecordIsNotOverwritten(t *testing.T) {
	for value, want := range map[string]string{`{"v":3,"spans":7}`: "upgrade this process", `{"v":1}`: "damaged"} {
		bubble(t, time.Minute, func(t *testing.T, f *fleet) {
			entry := jobstore.Entry{Revision: 1, Value: value}
			store := jobstore.Of(f.store)
			if _, err := store.SaveJob(t.Context(), f.job.Name, entry); err != nil {
				t.Fatal(err)
			}
			f.start("a")
			until(5 * time.Minute)
			f.wantTicks(time.Minute)
			f.wantDue("a", time.Minute)
			if stored, err := store.LoadJob(t.Context(), f.job.Name); err != nil || stored != entry || !strings.Contains(f.troubleText(), want) {
				t.Fatalf("stored %v (%v), and reported:\n%s", stored, err, f.troubleText())
			}
		})
	}
}

// The tenure command would otherwise show the job as overdue.
func TestALongerScheduleIsStoredAtOnce(t *testing.T) {
	bubble(t, time.Minute, func(t *testing.T, f *fleet) {
		a := f.start("a")
		until(90 * time.Second)
		a.stop()
		f.job.Schedule = schedule.Every(time.Hour)
		f.start("b")
		entry, err := jobstore.Of(f.store).LoadJob(t.Context(), f.job.Name)
		if err != nil || !strings.Contains(entry.Value, `"next":"2000-01-01T01:00:00Z"`) {
			t.Fatalf("stored %s (%v)", entry.Value, err)
		}
	})
}

// The new schedule has ticks at 1:20 and 1:40, which neither run nor were missed.
func TestAChangedSchedule(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		a := f.start("a")
		until(time.Hour + 50*time.Minute)
		a.stop()
		f.job.Schedule = schedule.Every(20 * time.Minute)
		f.start("b")
		f.start("c")
		f.wantDue("c", 2*time.Hour)
		until(2*time.Hour + 21*time.Minute)
		f.wantTicks(20*time.Minute, 3, 6, 7)
		if text := f.troubleText(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "same schedule") {
			t.Fatalf("reported:\n%s", text)
		}
	})
}

// The new replica starts during the old one's last run, and then gets the lock without anything to run.
func TestAScheduleIsStoredAfterTheRunThatDelayedIt(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.job.AtMostOnce = true
		f.work = workFor(time.Hour)
		a := f.start("a")
		until(70 * time.Minute)
		f.job.Schedule = schedule.Every(24 * time.Hour)
		f.start("b")
		a.crash()
		until(80 * time.Minute)
		if value := f.stored().Value; !strings.Contains(value, `"next":"2000-01-02T00:00:00Z"`) {
			t.Fatalf("stored %s", value)
		}
	})
}
