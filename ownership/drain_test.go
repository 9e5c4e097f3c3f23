package ownership_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

func heldForTenSeconds() *ownership.Driver {
	d := ownership.NewDriver(ownership.DriverConfig{Resource: "r", Token: 1, Delay: time.Hour})
	d.Confirm(d.Now().Add(10*time.Second), d.Now().Add(time.Minute))
	return d
}

func TestDrainPermitsCommitsUntilItEnds(t *testing.T) {
	cause := errors.New("cause")
	for name, c := range map[string]struct {
		limit time.Duration
		end   func(*ownership.Driver)
		want  time.Duration
	}{
		"limit":         {3 * time.Second, func(*ownership.Driver) {}, 3 * time.Second},
		"second drain":  {3 * time.Second, func(d *ownership.Driver) { d.Drain(cause, time.Hour) }, 3 * time.Second},
		"safe deadline": {time.Hour, func(*ownership.Driver) {}, 10 * time.Second},
		"doubt":         {time.Hour, func(d *ownership.Driver) { d.Doubt(cause) }, 0},
		"loss":          {time.Hour, func(d *ownership.Driver) { d.Lose(cause) }, 0},
		"abandon":       {time.Hour, func(d *ownership.Driver) { d.Abandon(cause) }, 0},
		"release":       {time.Hour, func(d *ownership.Driver) { _ = d.Tenure().Release(d.Tenure().Context()) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := heldForTenSeconds()
				tenure, start := d.Tenure(), time.Now()
				work, commit := tenure.Context(), tenure.CommitContext()
				d.Drain(ownership.ErrClosed, c.limit)
				if work.Err() == nil || commit.Err() != nil || tenure.CanCommit() != nil {
					t.Fatalf("draining: Context %v, CommitContext %v, CanCommit %v", work.Err(), commit.Err(), tenure.CanCommit())
				}
				c.end(d)
				<-commit.Done()
				if got := time.Since(start); got != c.want {
					t.Errorf("the drain lasted %v, want %v", got, c.want)
				}
				if err := tenure.CanCommit(); !errors.Is(err, ownership.ErrNotHeld) || tenure.CommitContext().Err() == nil {
					t.Errorf("after the drain: CanCommit %v, CommitContext %v", err, tenure.CommitContext().Err())
				}
			})
		})
	}
}

func TestSuspectTenureDoesNotDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := heldForTenSeconds()
		commit := d.Tenure().CommitContext()
		d.Doubt(errors.New("doubt"))
		d.Drain(ownership.ErrClosed, time.Hour)
		if commit.Err() == nil || d.Tenure().CanCommit() == nil {
			t.Fatal("a suspect tenure may commit")
		}
	})
}
