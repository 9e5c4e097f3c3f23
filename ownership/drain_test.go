package ownership_test

import (
	"context"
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

// The tenure is renewed every 4 s, for 10 s each time, and drains for a minute. Its work never ends.
func TestRenewalsExtendADrain(t *testing.T) {
	for name, c := range map[string]struct {
		renew        func(d *ownership.Driver, at time.Duration) bool
		commit, free time.Duration
	}{
		"renewals succeed": {func(*ownership.Driver, time.Duration) bool { return true }, time.Minute, time.Minute},
		"renewals pause": {func(_ *ownership.Driver, at time.Duration) bool {
			return at <= 20*time.Second || at > 30*time.Second
		}, 30 * time.Second, 30 * time.Second},
		"a renewal is refused": {func(d *ownership.Driver, at time.Duration) bool {
			if at == 24*time.Second {
				d.Lose(ownership.ErrRefused)
			}
			return true
		}, 24 * time.Second, 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				var commit, free time.Duration
				d := ownership.NewDriver(ownership.DriverConfig{Resource: "r", Token: 1, Free: func(done func(error)) {
					free = time.Since(start)
					done(nil)
				}})
				confirm := func() { d.Confirm(d.Now().Add(10*time.Second), d.Now().Add(30*time.Second)) }
				confirm()
				context.AfterFunc(d.Tenure().CommitContext(), func() { commit = time.Since(start) })
				d.Drain(ownership.ErrClosed, time.Minute)
				for time.Since(start) < 2*time.Minute {
					time.Sleep(4 * time.Second)
					if c.renew(d, time.Since(start)) {
						confirm()
					}
					if can := d.Tenure().CanCommit() == nil; can != (time.Since(start) < c.commit) {
						t.Errorf("after %v, the work can commit: %v", time.Since(start), can)
					}
				}
				synctest.Wait()
				if commit != c.commit || free != c.free {
					t.Errorf("commits ended after %v and the grant after %v, want %v and %v", commit, free, c.commit, c.free)
				}
			})
		})
	}
}
