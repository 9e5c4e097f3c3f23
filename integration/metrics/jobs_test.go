package metrics_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/schedule"
)

func TestOverdueJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(t)
		own, err := memory.New("a", r.attach)
		if err != nil {
			t.Fatal(err)
		}
		var broken atomic.Bool
		ended := make(chan error)
		go func() {
			ended <- schedule.Run(t.Context(), own, schedule.Job{Name: "report", Schedule: schedule.Every(10 * time.Minute),
				Run: func(context.Context, *ownership.Tenure, time.Time) error {
					if broken.Load() {
						return errors.New("broken")
					}
					return nil
				}})
		}()
		const series = "tenure.job.overdue{name=report}"
		wantAfter := func(wait, want time.Duration) {
			t.Helper()
			time.Sleep(wait)
			synctest.Wait()
			if got, ok := r.series()[series]; !ok || time.Duration(got)*time.Second != want {
				t.Fatalf("the job is overdue by %d s (exported: %t), want %v", got, ok, want)
			}
		}
		wantAfter(15*time.Minute, 0)
		broken.Store(true)
		wantAfter(20*time.Minute, 15*time.Minute) // It counts from the first failed tick.
		for paused, call := range []func(context.Context, schedule.Backend, string) error{schedule.Resume, schedule.Pause} {
			if err := call(t.Context(), own, "report"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
			if got, ok := r.series()["tenure.job.paused{name=report}"]; !ok || int(got) != paused {
				t.Fatalf("the gauge of the pause is %d (exported: %t), want %d", got, ok, paused)
			}
		}
		wantAfter(time.Hour, 0)
		broken.Store(false)
		if err := schedule.Resume(t.Context(), own, "report"); err != nil {
			t.Fatal(err)
		}
		wantAfter(6*time.Minute, 0)
		if err := own.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		<-ended
		if _, ok := r.series()[series]; ok {
			t.Fatal("a job that has stopped is still exported")
		}
	})
}
