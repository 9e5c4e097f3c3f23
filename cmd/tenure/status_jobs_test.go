package main

import (
	"context"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/outage"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
)

func TestStatusShowsAJobWhoseDatabaseIsDown(t *testing.T) {
	testutil.SkipIfShort(t)
	inModes(t, []int{0}, func(c lockCLI) {
		const period = time.Hour
		repaired := time.Now().Truncate(period).Add(period + 5*time.Minute)
		started := make(chan struct{}, 100)
		run := func(ctx context.Context, _ *ownership.Tenure, _ time.Time) error {
			started <- struct{}{}
			return outage.Retried.Call(ctx, func() bool { return time.Now().Before(repaired) })
		}
		own := c.hold("web-1")
		ended := make(chan error)
		c.Cleanup(func() { <-ended })
		go func() {
			ended <- schedule.Run(c.Context(), own, schedule.Job{Name: "report", Schedule: schedule.Every(period), Run: run})
		}()
		<-started
		time.Sleep(32 * time.Second)
		for time.Now().Before(repaired.Add(-3 * time.Second)) { // During the attempts, and between them.
			c.overview(1, `FAILED job report.*\n +the run was cancelled in an outage: .*the dependency is unreachable`)
			time.Sleep(3 * time.Second)
		}
		time.Sleep(outage.ResumedIn)
		c.wantHealthy()
	})
}
