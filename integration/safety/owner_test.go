//go:build linux

package safety_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// acquire opens an Ownership and waits for its one resource. The caller may stop it early.
func acquire(t *testing.T, db *gocql.Session, cfg cassandra.Config) (_ *ownership.Tenure, stop func()) {
	t.Helper()
	return newContender(t, db, cfg)()
}

// newContender opens an Ownership now, and returns a function that acquires the resource.
func newContender(t *testing.T, db *gocql.Session, cfg cassandra.Config) func() (*ownership.Tenure, func()) {
	t.Helper()
	cfg.Owner, cfg.Timing.TTL = newName("owner"), ttl
	own, err := cassandra.New(t.Context(), db, cfg)
	testutil.Must(t, err)
	var held *ownership.Tenure
	stop := sync.OnceFunc(func() { // ignores errors, because the servers may be gone
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		if held != nil {
			_ = held.Release(ctx)
		}
		_ = own.Close(ctx)
	})
	t.Cleanup(stop)
	return func() (*ownership.Tenure, func()) {
		held, err = own.Acquire(within(t, patience), "resource")
		testutil.Must(t, err)
		return held, stop
	}
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func openStore(t *testing.T, db *gocql.Session, cfg cassandra.Config) store {
	t.Helper()
	s, err := newStore(t.Context(), db, cfg)
	testutil.Must(t, err)
	return s
}

// registers are a resource's fenced and journaled registers.
type registers []register

// replace takes both registers over, expects the value old in them, and writes next.
func (s store) replace(t *testing.T, held *ownership.Tenure, old, next int64) (both registers) {
	t.Helper()
	for _, m := range []method{fenced, journaled} {
		r, err := s.takeOver(within(t, patience), m, held)
		testutil.Must(t, err)
		both = append(both, r)
	}
	both.wantValue(t, old)
	both.wantVerdict(t, next, patience, fence.Accepted)
	return both
}

func (rs registers) wantValue(t *testing.T, want int64) {
	t.Helper()
	for _, r := range rs {
		var got int64
		testutil.Await(t, patience, func() (err error) {
			got, err = r.read(within(t, ttl))
			return err
		})
		if got != want {
			t.Fatalf("%s holds %d, want %d", r.table, got, want)
		}
	}
}

func (rs registers) wantVerdict(t *testing.T, value int64, timeout time.Duration, want ...fence.Verdict) {
	t.Helper()
	for _, r := range rs {
		if got, err := r.write(within(t, timeout), value); !slices.Contains(want, got) {
			t.Fatalf("writing %d to %s: %v (%v), want one of %v", value, r.table, got, err, want)
		}
	}
}
