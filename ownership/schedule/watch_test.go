package schedule_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/testing/outage"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/schedule"
)

const (
	longPeriod = 5 * time.Minute
	forever    = 24 * time.Hour
)

// cutOff returns work whose dependency is down for one replica, or for all, until a time.
func cutOff(kind outage.Kind, replica string, end time.Duration) func(context.Context, attempt) error {
	return func(ctx context.Context, a attempt) error {
		return kind.Call(ctx, func() bool { return (replica == "" || a.replica == replica) && time.Since(epoch) < end })
	}
}

func TestAHealthyReplicaRunsTheTickOfOneThatIsCutOff(t *testing.T) {
	for _, kind := range outage.Kinds {
		t.Run(string(kind), func(t *testing.T) {
			bubble(t, longPeriod, func(t *testing.T, f *fleet) {
				f.work = cutOff(kind, "sick", forever)
				f.start("sick")
				until(longPeriod + 500*time.Millisecond)
				f.start("healthy")
				until(longPeriod + outage.ReplacedIn)
				f.wantTicks(longPeriod, 1, 1)
				f.wantDue("healthy", 2*longPeriod)
				if len(reported[*schedule.RunError](f)) != 1 {
					t.Errorf("want one report of the attempt:\n%s", f.troubleText())
				}
			})
		})
	}
}

func TestAHealthyReplicaRunsTheTickOfOneThatIgnoresItsCancellation(t *testing.T) {
	bubble(t, longPeriod, func(t *testing.T, f *fleet) {
		finish := make(chan struct{})
		defer close(finish)
		f.work = func(ctx context.Context, a attempt) error {
			err := cutOff(outage.Hung, "sick", forever)(ctx, a)
			if err != nil {
				<-finish
			}
			return err
		}
		f.start("sick")
		until(longPeriod + 500*time.Millisecond)
		f.start("healthy")
		until(longPeriod + 80*time.Second)
		f.wantTicks(longPeriod, 1, 1)
		f.wantDue("healthy", 2*longPeriod)
	})
}

func TestAnOutageDoesNotUseUpTheAttemptsOfATick(t *testing.T) {
	for _, kind := range []outage.Kind{outage.Retried, outage.Ignored} {
		bubble(t, time.Minute, func(t *testing.T, f *fleet) {
			const end = 30*time.Minute + 20*time.Second
			f.work = cutOff(kind, "", end)
			f.start("a")
			until(end + outage.ResumedIn)
			f.wantDue("a", 31*time.Minute)
			if f.count(schedule.ErrGivenUp) > 0 || strings.Contains(f.troubleText(), "restarts") {
				t.Errorf("a tick was given up, or restarts were blamed:\n%s", f.troubleText())
			}
		})
	}
}

// serveTenants returns work for eight tenants, of which the first four are down. It counts the writes for the others.
func serveTenants(t *testing.T, each time.Duration, served *atomic.Int32) func(context.Context, attempt) error {
	tenants := make(outage.Tenants, 8)
	go tenants[3:].Serve(t.Context(), 1, forever, nil) // Other work has met one of the outages long before.
	return func(ctx context.Context, _ attempt) error {
		tenants.Serve(ctx, 4, each, func(context.Context) { served.Add(1) })
		return nil
	}
}

func TestARunServesTheTenantsAfterThoseThatAreDown(t *testing.T) {
	bubble(t, longPeriod, func(t *testing.T, f *fleet) {
		var served atomic.Int32
		f.work = serveTenants(t, 10*time.Second, &served)
		f.start("a")
		until(2*longPeriod + 41*time.Second)
		f.wantTicks(longPeriod, 1, 2)
		f.wantNoTrouble()
		if served.Load() != 8 {
			t.Errorf("%d tenants were served in two ticks", served.Load())
		}
	})
}

// The run takes 160 s, and is cancelled after 30, 70 and 150 s.
func TestEveryFiniteRunFinishesInSomeAttempt(t *testing.T) {
	for _, atMostOnce := range []bool{false, true} {
		bubble(t, 10*time.Second, func(t *testing.T, f *fleet) {
			var served atomic.Int32
			f.job.AtMostOnce = atMostOnce
			f.work = serveTenants(t, 40*time.Second, &served)
			f.start("a")
			f.start("b")
			until(8 * time.Minute)
			if cancelled := f.count(storewatch.ErrNoSuccess); served.Load() < 4 || cancelled < 1 || cancelled > 4 {
				t.Errorf("with AtMostOnce %t, %d tenants were served:\n%s", atMostOnce, served.Load(), f.troubleText())
			}
		})
	}
}

func TestLongHealthyWorkDoesNotKeepATickOnACutOffReplica(t *testing.T) {
	bubble(t, time.Hour, func(t *testing.T, f *fleet) {
		const cutOff = 80 * time.Minute
		var moved atomic.Bool
		f.work = func(ctx context.Context, a attempt) error {
			if a.replica == "healthy" {
				moved.Store(true)
			}
			time.Sleep(cutOff - time.Since(epoch))
			return outage.Retried.Call(ctx, func() bool { return a.replica == "sick" })
		}
		f.start("sick")
		until(cutOff + time.Minute)
		f.start("healthy")
		until(cutOff + 3*time.Minute)
		if !moved.Load() {
			t.Errorf("the healthy replica has not run the tick:\n%s", f.troubleText())
		}
	})
}

func TestARunWhoseCallsWaitIsReportedAndFinishes(t *testing.T) {
	bubble(t, longPeriod, func(t *testing.T, f *fleet) {
		f.work = func(ctx context.Context, _ attempt) error {
			var statement sync.WaitGroup
			statement.Go(func() { outage.WaitUntilDeadline(ctx, 100*time.Second) })
			for range 20 { // Progress writes time out behind the statement.
				outage.WaitUntilDeadline(ctx, 5*time.Second)
			}
			statement.Wait()
			return nil
		}
		f.start("a")
		until(longPeriod + 101*time.Second)
		f.wantTicks(longPeriod, 1)
		f.wantDue("a", 2*longPeriod)
		if text := f.troubleText(); strings.Count(text, "a call has not returned") != 1 {
			t.Errorf("want one warning:\n%s", text)
		}
	})
}

func TestAFailingJobDoesNotDeposeTheLeaderThatRunsIt(t *testing.T) {
	bubble(t, time.Minute, func(t *testing.T, _ *fleet) {
		own, err := memory.New("a", func(c *lease.Config) { c.Hooks = ownership.Hooks{} })
		testutil.Must(t, err)
		defer own.Close(context.Background())
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		job := schedule.Job{Name: "tenant", Schedule: schedule.Every(time.Minute), Run: func(ctx context.Context, _ *ownership.Tenure, _ time.Time) error {
			return outage.Retried.Call(ctx, func() bool { return true })
		}}
		tenures := 0
		err = ownership.Run(ctx, own, "leader", func(ctx context.Context, _ *ownership.Tenure) error {
			tenures++
			return schedule.Run(ctx, own, job)
		})
		if tenures != 1 || ctx.Err() == nil {
			t.Errorf("the leader had %d tenures, and ended with %v", tenures, err)
		}
	})
}

func TestAnAtMostOnceRunWaitsForItsDatabaseUntilTheNextTick(t *testing.T) {
	bubble(t, longPeriod, func(t *testing.T, f *fleet) {
		f.job.AtMostOnce = true
		f.work = cutOff(outage.Retried, "", longPeriod+2*time.Minute)
		f.start("a")
		until(longPeriod + 3*time.Minute)
		f.wantDue("a", 2*longPeriod)
		f.wantNoTrouble()
	})
	bubble(t, longPeriod, func(t *testing.T, f *fleet) {
		f.job.AtMostOnce = true
		f.work = cutOff(outage.Retried, "sick", forever)
		f.start("sick")
		until(longPeriod + time.Minute)
		f.start("healthy")
		until(2*longPeriod + outage.ReplacedIn)
		f.wantTicks(longPeriod, 1, 2)
		f.wantDue("healthy", 3*longPeriod)
	})
}

func TestAHungRunIsReportedWhenItDelaysTheNextTick(t *testing.T) {
	for period, reportedAfter := range map[time.Duration]time.Duration{10 * time.Second: time.Minute, longPeriod: longPeriod} {
		bubble(t, period, func(t *testing.T, f *fleet) {
			f.work = func(ctx context.Context, _ attempt) error { return sleep(ctx, forever) }
			f.start("a")
			until(period + reportedAfter - time.Second)
			f.wantNoTrouble()
			until(period + reportedAfter + time.Second)
			if text := f.troubleText(); strings.Count(text, "has not returned, and the next tick is overdue") != 1 {
				t.Errorf("want one warning:\n%s", text)
			}
		})
	}
}

func TestASlowRunThatReportsProgressIsNotReported(t *testing.T) {
	bubble(t, 10*time.Second, func(t *testing.T, f *fleet) {
		f.work = func(ctx context.Context, a attempt) error {
			for sleep(ctx, 50*time.Second) == nil {
				a.tenure.Progress()
			}
			return nil
		}
		f.start("a")
		until(10 * time.Minute)
		f.wantTicks(10*time.Second, 1)
		f.wantNoTrouble()
	})
}

func TestJobRunsOnASlowStore(t *testing.T) {
	for _, delay := range []time.Duration{3 * time.Second, 5 * time.Second} {
		bubble(t, longPeriod, func(t *testing.T, f *fleet) {
			f.start("a").store.Inject(memory.Fault{Mode: memory.Slow, Delay: delay, Times: -1})
			until(3*longPeriod + 2*time.Minute)
			f.wantTicks(longPeriod, 1, 2, 3)
		})
	}
}
