package schedule_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/schedule"
)

func TestEachTickRunsOnce(t *testing.T) {
	bubble(t, time.Minute, func(t *testing.T, f *fleet) {
		until(20 * time.Second) // A new job does not run the tick that has passed.
		f.start("a")
		f.startWithClock("b", 3*time.Second)
		f.startWithClock("c", -3*time.Second)
		until(30*time.Minute + 10*time.Second)
		f.wantTicks(time.Minute, sequence(1, 30)...)
		f.wantNoTrouble()
	})
}

func TestTicksAreOnTime(t *testing.T) {
	testutil.SkipIfShort(t)
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.start("a")
		f.start("b")
		until(40*time.Hour + time.Minute)
		f.wantTicks(time.Hour, sequence(1, 40)...)
		ran := map[string]bool{}
		for _, a := range f.all() {
			ran[a.replica] = true
			if late := a.began - a.tick; late < 0 || late > 200*time.Millisecond {
				t.Errorf("tick %v began after %v", a.tick, late)
			}
		}
		if len(ran) != 2 {
			t.Errorf("only %v ran ticks", ran)
		}
	})
}

// A timer in each leader would never fire.
func TestRestartsMoreOftenThanThePeriodMissNothing(t *testing.T) {
	bubble(t, 10*time.Second, func(t *testing.T, f *fleet) {
		for i := range 15 {
			r := f.start(fmt.Sprint("replica-", i))
			time.Sleep(7 * time.Second)
			r.stop()
		}
		f.wantTicks(10*time.Second, sequence(1, 10)...)
		f.wantNoTrouble()
	})
}

func TestAfterDowntimeTheLatestTickRuns(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.start("a").stop() // It is down at the job's first tick.
		until(5*time.Hour + 30*time.Minute)
		f.start("b")
		f.start("c")
		until(6*time.Hour + time.Minute)
		f.wantTicks(time.Hour, 5, 6)
		missed := reported[*schedule.MissedError](f)
		want := schedule.MissedError{First: epoch.Add(time.Hour), Before: epoch.Add(5 * time.Hour), Count: 4}
		if len(missed) != 1 || *missed[0] != want {
			t.Fatalf("reported %v, want %v", missed, &want)
		}
	})
}

func TestALongDowntimeIsNotCountedTickByTick(t *testing.T) {
	bubble(t, time.Second, func(t *testing.T, f *fleet) {
		calls := 0
		f.job.Schedule = scheduleFunc(func(t time.Time) time.Time {
			calls++
			return schedule.Every(time.Second).Next(t)
		})
		f.start("a").stop()
		const year = 365 * 24 * 60 * 60
		until(year*time.Second + time.Second/2)
		f.start("b").stop()
		f.wantTicks(time.Second, year)
		if text := f.troubleText(); calls > 50_000 || !strings.Contains(text, "at least 10000 ticks from 2000-01-01T00:00:01Z were missed") {
			t.Fatalf("%d calls of Next, and the reports:\n%s", calls, text)
		}
	})
}

func TestRunsDoNotOverlap(t *testing.T) {
	bubble(t, time.Minute, func(t *testing.T, f *fleet) {
		var running atomic.Int32
		f.work = func(ctx context.Context, _ attempt) error {
			defer running.Add(-1)
			if running.Add(1) > 1 {
				t.Error("two runs overlap")
			}
			return sleep(ctx, 140*time.Second)
		}
		f.start("a")
		f.start("b")
		until(9 * time.Minute)
		f.wantTicks(time.Minute, 1, 3, 5, 8)
		if missed := reported[*schedule.MissedError](f); len(missed) != 3 || missed[2].Count != 2 {
			t.Fatalf("reported %v", missed)
		}
	})
}

func TestAJobMayReleaseItsTenure(t *testing.T) {
	bubble(t, time.Minute, func(t *testing.T, f *fleet) {
		f.work = func(ctx context.Context, a attempt) error {
			if len(f.all()) > 5 {
				return errWork
			}
			_ = a.tenure.Release(ctx)
			return nil
		}
		f.start("a")
		f.start("b")
		until(3*time.Minute + 10*time.Second)
		f.wantTicks(time.Minute, 1, 2, 3)
	})
}

func TestAJobWaitsForAnotherHolderOfItsName(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		a := f.start("a")
		held, err := a.own.Acquire(t.Context(), f.job.Name)
		if err != nil {
			t.Fatal(err)
		}
		f.start("b")
		until(time.Hour + 20*time.Minute)
		f.wantTicks(time.Hour)
		f.wantDue("b", time.Hour)
		if err := held.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		until(time.Hour + 20*time.Minute + time.Second)
		f.wantTicks(time.Hour, 1)
	})
}

func TestALongRunIsOverdueOnlyAtTheNextTick(t *testing.T) {
	testutil.SkipIfShort(t)
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.work = func(ctx context.Context, _ attempt) error { return sleep(ctx, 24*time.Hour) }
		a := f.start("a")
		f.start("b")
		f.wantDue("a", time.Hour)
		until(5 * time.Hour)
		f.wantDue("a", 2*time.Hour)
		f.wantDue("b", 2*time.Hour)
		a.stop()
		f.mu.Lock()
		defer f.mu.Unlock()
		if !f.due["a"].Closed {
			t.Fatalf("the last event of a is %+v", f.due["a"])
		}
	})
}

func TestIdleJobsSendNoRequests(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		a := f.start("a")
		until(time.Hour + time.Minute)
		before := a.store.Counts()
		until(2*time.Hour - time.Second)
		for op, n := range a.store.Counts() {
			if op != memory.OpRenew && n != before[op] {
				t.Errorf("%d requests %q", n-before[op], op)
			}
		}
	})
}

func TestManyJobsStartInBatches(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		a := f.start("a")
		var claims, mostClaims, running atomic.Int32
		a.store.Inject(memory.Fault{Op: memory.OpClaim, Mode: memory.Slow, Delay: time.Second, Times: -1})
		a.store.Observe(func(r memory.Request) {
			if r.Op == memory.OpClaim && r.Answered {
				claims.Add(-1)
			} else if r.Op == memory.OpClaim {
				mostClaims.Store(max(mostClaims.Load(), claims.Add(1)))
			}
		})
		var all sync.WaitGroup
		for i := range 100 {
			all.Go(func() {
				_ = schedule.Run(t.Context(), a.own, schedule.Job{Name: fmt.Sprint(i), Schedule: f.job.Schedule,
					Run: func(ctx context.Context, _ *ownership.Tenure, _ time.Time) error {
						running.Add(1)
						<-ctx.Done()
						return nil
					}})
			})
		}
		until(time.Hour + time.Minute)
		if running.Load() != 100 || mostClaims.Load() > 16 {
			t.Errorf("%d jobs run, after up to %d claims at once", running.Load(), mostClaims.Load())
		}
		a.stop()
		all.Wait()
	})
}

type scheduleFunc func(time.Time) time.Time

func (f scheduleFunc) Next(t time.Time) time.Time { return f(t) }

func TestInvalidJobs(t *testing.T) {
	type call struct {
		ctx context.Context
		own ownership.Ownership
		job schedule.Job
	}
	type wrapper struct{ ownership.Ownership }
	with := func(s schedule.Schedule) func(*call) { return func(c *call) { c.job.Schedule = s } }
	for want, spoil := range map[string]func(*call){
		"ctx is nil":                       func(c *call) { c.ctx = nil },
		"own is a <nil>":                   func(c *call) { c.own = nil },
		"own is a *lease.Ownership":        func(c *call) { c.own = (*lease.Ownership)(nil) },
		"without a wrapper":                func(c *call) { c.own = wrapper{c.own} },
		"must not be empty":                func(c *call) { c.job.Name = "" },
		"Job.Run is nil":                   func(c *call) { c.job.Run = nil },
		"must not be negative":             func(c *call) { c.job.ShutdownGrace = -1 },
		"Job.Schedule is nil":              with(nil),
		"the period of Every is 0s":        with(schedule.Every(0)),
		"the period of Every is 60ns":      with(schedule.WallClock(time.UTC, schedule.Every(60))),
		"the location of WallClock is nil": with(schedule.WallClock(nil, schedule.Every(time.Hour))),
		"is the zero time":                 with(scheduleFunc(func(time.Time) time.Time { return time.Time{} })),
		"must be a tick":                   with(scheduleFunc(func(t time.Time) time.Time { return t.AddDate(10_000, 0, 0) })),
		"must be later than its argument":  with(scheduleFunc(func(t time.Time) time.Time { return t })),
		"is a panic":                       with(scheduleFunc(func(time.Time) time.Time { panic("boom") })),
	} {
		synctest.Test(t, func(t *testing.T) {
			own, err := memory.New("a")
			if err != nil {
				t.Fatal(err)
			}
			defer own.Close(t.Context())
			c := call{t.Context(), own, schedule.Job{Name: "report", Schedule: schedule.Every(time.Second),
				Run: func(context.Context, *ownership.Tenure, time.Time) error {
					t.Error("the job ran")
					return nil
				}}}
			spoil(&c)
			err = schedule.Run(c.ctx, c.own, c.job)
			if !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), want) || time.Since(epoch) != 0 {
				t.Errorf("got %v after %v, want %q at once", err, time.Since(epoch), want)
			}
		})
	}
}
