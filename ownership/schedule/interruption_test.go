package schedule_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/schedule"
)

// The function returns nil when it is cancelled, as a body of ownership.Run may.
func TestAnInterruptedTickRunsAgainAtOnce(t *testing.T) {
	for name, stop := range map[string]func(*replica){
		"cancel": (*replica).stop,
		"close":  func(r *replica) { _ = r.own.Close(context.Background()) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, time.Hour, func(t *testing.T, f *fleet) {
				f.work = func(ctx context.Context, _ attempt) error {
					_ = sleep(ctx, 10*time.Minute)
					return nil
				}
				r := f.start("0")
				for i := 1; i <= 4; i++ {
					until(time.Hour + time.Duration(i)*time.Minute)
					next := f.start(fmt.Sprint(i))
					stop(r)
					r = next
				}
				until(time.Hour + 30*time.Minute)
				f.wantTicks(time.Hour, 1, 1, 1, 1, 1)
				if late := f.all()[4].began - (time.Hour + 4*time.Minute); late > 3*time.Second {
					t.Errorf("the last attempt began %v after the shutdown", late)
				}
				f.wantDue("4", 2*time.Hour)
				f.wantNoTrouble()
			})
		})
	}
}

// The slow hook keeps the replica busy between the function's return and the write of the result.
func TestAShutdownAfterARunDoesNotRepeatIt(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.work = workFor(30 * time.Second)
		f.pauseHookDelay = time.Minute
		a := f.start("a")
		until(time.Hour + 10*time.Second)
		f.do(schedule.Pause)
		until(time.Hour + 20*time.Second)
		f.do(schedule.Resume)
		until(time.Hour + 31*time.Second)
		a.stop()
		if result := f.record().Run.Result; result != jobs.Completed {
			t.Errorf("the result is %q, want %q", result, jobs.Completed)
		}
		f.start("b")
		until(time.Hour + 30*time.Minute)
		f.wantTicks(time.Hour, 1)
	})
}

// Later ticks are due when the crash is detected. The tick may have had effects, so it must not be skipped.
func TestACrashedTickRunsBeforeLaterOnes(t *testing.T) {
	bubble(t, 2*time.Second, func(t *testing.T, f *fleet) {
		f.stall = 4 * time.Second // The successor waits longer than that for a result.
		f.work = func(ctx context.Context, a attempt) error {
			if a.replica == "a" {
				<-ctx.Done()
			}
			return nil
		}
		a := f.start("a")
		until(3 * time.Second)
		f.start("b")
		a.crash()
		until(29 * time.Second)
		attempts := f.all()
		if len(attempts) < 3 || attempts[1].tick != 2*time.Second || attempts[1].tenure.Token() <= attempts[0].tenure.Token() || attempts[2].tick < 16*time.Second {
			t.Fatalf("attempts: %v", attempts)
		}
		missed := reported[*schedule.MissedError](f)
		if len(missed) != 1 || !missed[0].First.Equal(epoch.Add(4*time.Second)) || !missed[0].Before.Equal(epoch.Add(attempts[2].tick)) {
			t.Fatalf("reported:\n%s", f.troubleText())
		}
		if errs := reported[*schedule.RunError](f); len(errs) != 1 || !errors.Is(errs[0], ownership.ErrUnknown) {
			t.Fatalf("reported:\n%s", f.troubleText())
		}
	})
}

// The response to the start is lost, and then the replica is gone.
func TestMissedTicksAreReportedAfterACrash(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		a := f.start("a")
		a.store.Cut()
		until(3*time.Hour + time.Minute)
		a.store.Heal()
		a.store.Inject(memory.Fault{Op: memory.OpSaveJob, Mode: memory.LoseAnswer})
		a.store.Observe(func(r memory.Request) {
			if r.Op == memory.OpSaveJob && r.Answered {
				a.crash()
			}
		})
		until(3*time.Hour + 2*time.Minute)
		f.start("b")
		until(3*time.Hour + 3*time.Minute)
		f.wantTicks(time.Hour, 3)
		if missed := reported[*schedule.MissedError](f); len(missed) != 1 || missed[0].Count != 2 {
			t.Fatalf("reported %v", missed)
		}
	})
}

func TestAtMostOnce(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.job.AtMostOnce = true
		f.work = func(ctx context.Context, a attempt) error {
			if a.tick == time.Hour {
				return errWork
			}
			return sleep(ctx, 10*time.Minute)
		}
		a := f.start("a")
		until(2*time.Hour + time.Minute)
		a.stop()
		b := f.start("b")
		until(3*time.Hour + time.Minute)
		f.job.AtMostOnce = false // The record's setting counts too.
		f.start("c")
		b.crash()
		until(3*time.Hour + 30*time.Minute)
		f.wantDue("c", time.Hour)
		until(4*time.Hour + 30*time.Minute)
		f.wantTicks(time.Hour, 1, 2, 3, 4)
		f.wantDue("c", 5*time.Hour)
		givenUp := map[time.Duration]bool{}
		for _, e := range reported[*schedule.RunError](f) {
			givenUp[e.Tick.Sub(epoch)] = errors.Is(e, schedule.ErrGivenUp)
		}
		if len(givenUp) != 3 || !givenUp[time.Hour] || !givenUp[2*time.Hour] || !givenUp[3*time.Hour] {
			t.Fatalf("reported:\n%s", f.troubleText())
		}
	})
}

func TestAShutdownDuringTheStartLosesNoAtMostOnceTick(t *testing.T) {
	for _, mode := range []memory.Mode{"", memory.Lose, memory.LoseAnswer, memory.Late} {
		t.Run(string(mode), func(t *testing.T) {
			bubble(t, time.Hour, func(t *testing.T, f *fleet) {
				f.job.AtMostOnce = true
				a := f.start("a")
				a.store.Inject(memory.Fault{Op: memory.OpSaveJob, Mode: mode})
				a.store.Observe(func(r memory.Request) {
					if r.Op == memory.OpSaveJob && r.Answered {
						a.cancel()
					}
				})
				<-a.done
				a.store.Deliver()
				f.start("b")
				until(time.Hour + time.Minute)
				f.wantTicks(time.Hour, 1)
				if by := f.all()[0].replica; by != "b" {
					t.Fatalf("%s ran the tick after it was cancelled", by)
				}
				f.wantNoTrouble()
			})
		})
	}
}

func TestRunReturnsWhenItIsStopped(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		cancelled := f.start("a")
		cancelled.stop()
		closed := f.start("b")
		if err := closed.own.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		<-closed.done
		if !errors.Is(cancelled.err, context.Canceled) || !errors.Is(closed.err, ownership.ErrClosed) || time.Since(epoch) > time.Second {
			t.Fatalf("Run returned %v and %v after %v", cancelled.err, closed.err, time.Since(epoch))
		}
	})
}

func TestShutdownGrace(t *testing.T) {
	for grace, want := range map[time.Duration][]int{5 * time.Minute: {1, 1}, 20 * time.Minute: {1}} {
		bubble(t, time.Hour, func(t *testing.T, f *fleet) {
			f.job.ShutdownGrace = grace
			f.work = func(ctx context.Context, _ attempt) error { return sleep(ctx, 10*time.Minute) }
			a := f.start("a")
			until(time.Hour + time.Minute)
			f.start("b")
			a.stop()
			if took := time.Since(epoch) - (time.Hour + time.Minute); took.Truncate(time.Minute) != min(grace, 9*time.Minute) {
				t.Errorf("the shutdown took %v", took)
			}
			until(time.Hour + 30*time.Minute)
			f.wantTicks(time.Hour, want...)
			f.wantNoTrouble()
		})
	}
}

func TestATickThatIsAlwaysInterruptedIsReported(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		f.work = func(ctx context.Context, _ attempt) error { return sleep(ctx, 10*time.Minute) }
		f.start("creator").stop()
		until(time.Hour)
		for range 6 {
			r := f.start("a")
			time.Sleep(time.Minute)
			r.stop()
		}
		if text := f.troubleText(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "interrupted 5 times") {
			t.Fatalf("reported:\n%s", text)
		}
	})
}
