package schedule_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/schedule"
)

type call func(context.Context, schedule.Backend, string) error

func runNow(ctx context.Context, b schedule.Backend, name string) error {
	_, err := schedule.RunNow(ctx, b, name)
	return err
}

var calls = map[string]call{"pause": schedule.Pause, "resume": schedule.Resume, "run": runNow, "forget": schedule.Forget}

// operator returns a process without jobs, and its client of the store.
func (f *fleet) operator() (*lease.Ownership, *memory.Store) {
	store := f.store.Client("operator")
	own, err := memory.New("operator", func(c *lease.Config) { c.Store = store })
	testutil.Must(f.t, err)
	f.t.Cleanup(func() { _ = own.Close(context.Background()) })
	return own, store
}

func (f *fleet) try(c call) error {
	own, _ := f.operator()
	return c(f.t.Context(), own, f.job.Name)
}

func (f *fleet) do(c call) {
	f.t.Helper()
	testutil.Must(f.t, f.try(c))
}

func (f *fleet) wantError(c call, want error) {
	f.t.Helper()
	if err := f.try(c); !errors.Is(err, want) {
		f.t.Fatalf("got %v, want %v", err, want)
	}
}

func (f *fleet) stored() jobstore.Entry {
	entry, err := jobstore.Of(f.store).LoadJob(f.t.Context(), f.job.Name)
	testutil.Must(f.t, err)
	return entry
}

func (f *fleet) lastDue(replica string) schedule.DueEvent {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.due[replica]
}

func isManual(a attempt) bool { return a.tick%time.Millisecond != 0 }

func workFor(d time.Duration) func(context.Context, attempt) error {
	return func(ctx context.Context, _ attempt) error { return sleep(ctx, d) }
}

func TestAPausedJobSkipsItsTicks(t *testing.T) {
	for _, replicas := range []string{"up", "down", "without hints"} {
		bubble(t, time.Minute, func(t *testing.T, f *fleet) {
			t.Log(replicas)
			a := f.start("a")
			if replicas == "without hints" {
				a.store.Inject(memory.Fault{Op: memory.OpHints, Mode: memory.Reject, Times: -1})
			}
			until(2*time.Minute - time.Millisecond)
			f.do(schedule.Pause)
			f.do(schedule.Pause)
			until(3*time.Minute + 30*time.Second)
			if e := f.lastDue("a"); !e.Paused || e.Due.Before(time.Now()) {
				t.Errorf("during the pause: %+v", e)
			}
			if replicas == "down" {
				a.stop()
			}
			until(6*time.Minute + 30*time.Second)
			f.do(schedule.Resume)
			f.do(schedule.Resume)
			if replicas == "down" {
				f.start("a")
			}
			until(8*time.Minute + 30*time.Second)
			f.wantTicks(time.Minute, 1, 7, 8)
			f.wantNoTrouble()
			if e := f.lastDue("a"); e.Paused {
				t.Errorf("after the pause: %+v", e)
			}
		})
	}
}

func TestResumingAJobThatIsNotPausedSkipsNothing(t *testing.T) {
	bubble(t, time.Minute, func(t *testing.T, f *fleet) {
		f.start("a").stop()
		until(90 * time.Second)
		f.do(schedule.Resume)
		f.start("b")
		until(100 * time.Second)
		f.wantTicks(time.Minute, 1)
	})
}

func TestAChangeDuringARunKeepsItsResult(t *testing.T) {
	bubble(t, time.Minute, func(t *testing.T, f *fleet) {
		f.work = workFor(30 * time.Second)
		f.start("a")
		f.start("b")
		until(70 * time.Second)
		f.do(schedule.Pause)
		until(75 * time.Second)
		if a, b := f.lastDue("a"), f.lastDue("b"); !a.Paused || !b.Paused {
			t.Errorf("during the run: %+v and %+v", a, b)
		}
		until(3*time.Minute + 40*time.Second)
		f.do(schedule.Resume)
		until(4*time.Minute + 40*time.Second)
		f.wantTicks(time.Minute, 1, 4)
		f.wantNoTrouble()
	})
}

// The replica repeats its start, and finds the operator's revision.
func TestAChangeAfterAnUnconfirmedStartLosesNoTick(t *testing.T) {
	bubble(t, time.Minute, func(t *testing.T, f *fleet) {
		f.job.AtMostOnce = true
		a := f.start("a")
		a.store.Inject(memory.Fault{Op: memory.OpSaveJob, Mode: memory.SlowAnswer, Delay: time.Minute})
		until(time.Minute + time.Second)
		f.do(schedule.Resume)
		until(110 * time.Second)
		f.wantTicks(time.Minute, 1)
		f.wantNoTrouble()
	})
}

func TestAFailedTickWaitsForTheEndOfAPause(t *testing.T) {
	bubble(t, time.Minute, func(t *testing.T, f *fleet) {
		f.work = func(_ context.Context, a attempt) error {
			if a.began < 2*time.Minute {
				return errWork
			}
			return nil
		}
		f.start("a")
		until(time.Minute + time.Second)
		f.do(schedule.Pause)
		until(5*time.Minute + 10*time.Second)
		f.wantDue("a", 6*time.Minute)
		f.do(schedule.Resume)
		until(5*time.Minute + 30*time.Second)
		f.wantTicks(time.Minute, 1, 1)
	})
}

func TestALatePauseDoesNotFollowAResume(t *testing.T) {
	bubble(t, time.Minute, func(t *testing.T, f *fleet) {
		f.start("a")
		own, store := f.operator()
		store.Inject(memory.Fault{Op: memory.OpSaveJob, Mode: memory.Late, Times: -1})
		if err := schedule.Pause(t.Context(), own, f.job.Name); !errors.Is(err, ownership.ErrUnknown) {
			t.Fatalf("got %v", err)
		}
		f.do(schedule.Resume)
		store.Deliver()
		until(90 * time.Second)
		f.wantTicks(time.Minute, 1)
	})
}

func TestRunNowRunsOnceWithItsOwnID(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.start("a")
		f.start("b")
		f.start("c")
		own, _ := f.operator()
		until(time.Hour) // The time of a tick.
		var ids []time.Duration
		for range 3 {
			asked := time.Now()
			id, err := schedule.RunNow(t.Context(), own, f.job.Name)
			if took := time.Since(asked); err != nil || took > jobstore.ChangePoll+time.Second {
				t.Fatalf("after %v: %v", took, err)
			}
			ids = append(ids, id.Sub(epoch))
		}
		until(2*time.Hour + time.Minute)
		var ran []time.Duration
		for _, a := range f.all() {
			ran = append(ran, a.tick)
		}
		slices.Sort(ran)
		want := slices.Concat([]time.Duration{time.Hour}, ids, []time.Duration{2 * time.Hour})
		if !slices.Equal(ran, want) || len(slices.Compact(want)) != 5 {
			t.Errorf("ran %v after the requests %v", ran, ids)
		}
		f.wantNoTrouble()
	})
}

func TestRunNowSurvivesFaultsOfItsWrite(t *testing.T) {
	for _, mode := range []memory.Mode{memory.Lose, memory.LoseAnswer, memory.Late, memory.SlowAnswer} {
		bubble(t, time.Hour, func(t *testing.T, f *fleet) {
			t.Log(mode)
			own, store := f.operator()
			store.Inject(memory.Fault{Op: memory.OpSaveJob, Mode: mode, Delay: time.Minute})
			f.start("a")
			var restart sync.WaitGroup
			restart.Go(func() { // It finds the request before the operator has repeated the write.
				time.Sleep(time.Millisecond)
				f.start("b")
			})
			testutil.Must(t, runNow(t.Context(), own, f.job.Name))
			restart.Wait()
			store.Deliver()
			until(time.Hour + time.Minute)
			f.wantTicks(time.Hour, 0, 1)
		})
	}
}

func TestRequestsDuringARunShareTheNextRun(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.work = workFor(10 * time.Minute)
		f.start("a")
		f.start("b")
		until(time.Hour + 2*time.Minute)
		f.do(runNow)
		until(time.Hour + 3*time.Minute)
		f.do(runNow)
		until(2*time.Hour + time.Minute)
		f.wantTicks(time.Minute, 60, 62, 120)
		if began := f.all()[1].began; began < 70*time.Minute || began > 71*time.Minute {
			t.Errorf("the manual run began at %v", began)
		}
	})
}

func TestRequestsDoNotBlockTheSchedule(t *testing.T) {
	bubble(t, time.Minute, func(t *testing.T, f *fleet) {
		f.work = workFor(20 * time.Second)
		f.start("a")
		for time.Since(epoch) < 3*time.Minute+45*time.Second {
			f.do(runNow)
			time.Sleep(5 * time.Second)
		}
		if ticks := slices.DeleteFunc(f.all(), isManual); len(ticks) != 3 {
			t.Errorf("ran the ticks %v", ticks)
		}
	})
}

func TestAFailingManualRunIsGivenUp(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.work = failAfter(0)
		f.start("a")
		until(10 * time.Minute)
		f.do(runNow)
		until(50 * time.Minute)
		f.wantTicks(time.Minute, 10, 10, 10)
		f.wantDue("a", time.Hour)
		if n := f.count(schedule.ErrGivenUp); n != 1 {
			t.Errorf("reported:\n%s", f.troubleText())
		}
	})
}

func TestAManualRunSurvivesACrash(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.work = workFor(time.Minute)
		a := f.start("a")
		f.do(runNow)
		f.start("b")
		a.crash()
		until(10 * time.Minute)
		if all := f.all(); len(all) != 2 || all[0].tick != all[1].tick {
			t.Errorf("attempts: %v", all)
		}
	})
}

func TestAManualRunKeepsAFailedTick(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.work = func(_ context.Context, a attempt) error {
			if !isManual(a) && a.began < 86*time.Minute {
				return errWork
			}
			return nil
		}
		f.start("a")
		until(85 * time.Minute)
		f.do(runNow)
		until(86 * time.Minute)
		f.wantDue("a", time.Hour)
		until(110 * time.Minute)
		f.wantDue("a", 2*time.Hour)
		if all := f.all(); !isManual(all[len(all)-2]) || all[len(all)-1].tick != time.Hour {
			t.Errorf("attempts: %v", all)
		}
	})
}

func TestAPausedJobRunsOnRequest(t *testing.T) {
	bubble(t, time.Minute, func(t *testing.T, f *fleet) {
		f.work = workFor(20 * time.Second)
		f.start("a")
		f.do(schedule.Pause)
		until(150 * time.Second)
		f.do(runNow)
		f.do(runNow) // The next call withdraws this request.
		f.do(schedule.Pause)
		until(5 * time.Minute)
		f.wantTicks(time.Second, 150)
	})
}

func TestARequestThatNoReplicaAcceptsIsWithdrawn(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.start("a").stop()
		f.wantError(runNow, schedule.ErrNoReplica)
		f.wantError(func(ctx context.Context, b schedule.Backend, name string) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return runNow(ctx, b, name)
		}, context.DeadlineExceeded)
		f.start("b")
		until(time.Hour + time.Minute)
		f.wantTicks(time.Hour, 1)
	})
}

func TestForgetRepeatsNoTick(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		behind := f.start("behind")
		behind.store.Cut() // Its copy of the record lacks the first tick.
		a := f.start("a")
		a.store.Inject(memory.Fault{Op: memory.OpSaveJob, Mode: memory.Late})
		until(time.Hour + 10*time.Minute)
		a.stop()
		f.do(schedule.Forget)
		f.do(schedule.Forget)
		a.store.Deliver()
		if value := f.stored().Value; strings.Contains(value, "run") || strings.Contains(value, "next") {
			t.Errorf("the store still has %s", value)
		}
		for _, c := range []call{schedule.Pause, schedule.Resume, runNow} {
			f.wantError(c, schedule.ErrNoJob)
		}
		behind.store.Heal()
		until(2*time.Hour + time.Minute)
		f.wantTicks(time.Hour, 1, 2)
		f.do(schedule.Pause)
	})
}

func TestAForgottenJobReturnsAsANewOne(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.start("a").stop()
		f.do(schedule.Pause)
		until(3*time.Hour + time.Minute)
		f.do(schedule.Forget)
		until(6*time.Hour + time.Minute)
		f.start("b")
		until(7*time.Hour + time.Minute)
		f.wantTicks(time.Hour, 7)
		f.wantNoTrouble()
	})
}

func TestForgetRefusesARunButNotACrash(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.work = workFor(time.Hour)
		a := f.start("a")
		until(time.Hour + time.Minute)
		f.wantError(schedule.Forget, schedule.ErrRunning)
		a.crash()
		time.Sleep(time.Minute)
		f.do(schedule.Forget)
	})
}

func TestCallsRefuseBadInput(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		own, _ := f.operator()
		closed, _ := f.operator()
		testutil.Must(t, closed.Close(t.Context()))
		for name, c := range calls {
			for _, got := range [][2]error{
				{c(t.Context(), own, f.job.Name), schedule.ErrNoJob},
				{c(t.Context(), own, ""), ownership.ErrInvalid},
				{c(t.Context(), nil, "job"), ownership.ErrInvalid},
				{c(t.Context(), (*lease.Ownership)(nil), "job"), ownership.ErrInvalid},
				{c(t.Context(), closed, "job"), ownership.ErrClosed},
			} {
				if !errors.Is(got[0], got[1]) {
					t.Errorf("%s: got %v, want %v", name, got[0], got[1])
				}
			}
		}
		if stored := f.stored(); stored.Revision != 0 {
			t.Errorf("stored %v", stored)
		}
	})
}

func TestIdleJobsShareOnePoll(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		own, store := f.operator()
		ctx, cancel := context.WithCancel(t.Context())
		var all sync.WaitGroup
		for i := range 50 {
			job := f.job
			job.Name += strings.Repeat("x", i)
			job.Run = func(context.Context, *ownership.Tenure, time.Time) error { return nil }
			all.Go(func() { _ = schedule.Run(ctx, own, job) })
		}
		until(time.Minute)
		cancel()
		all.Wait()
		until(2 * time.Minute)
		if n := store.HintCounts()[memory.OpHints]; n != int(time.Minute/jobstore.ChangePoll) {
			t.Errorf("%d reads of the hints", n)
		}
	})
}
