//go:build linux

package sqlfence_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/fence/fencetest"
	"github.com/tenure-go/tenure/sqlfence"
)

// The counts include BEGIN and COMMIT. They are minimums, because some calls also connect, sweep, or check the replication settings.
func TestRoundTripsOfAnOrder(t *testing.T) {
	type counts struct{ newName, existingName, write int32 }
	wants := map[sqlfence.Dialect]counts{sqlfence.PostgreSQL: {4, 5, 4}, sqlfence.MySQL: {5, 7, 8}}
	onEachServerDriver(t, func(t *testing.T, d *database) {
		pool, route := d.throughProxy(t)
		f := pool.fence(sqlfence.Config{})
		takeovers := map[ownership.Token][]int32{}
		var writes []int32
		for order := range 10 {
			for _, token := range []ownership.Token{1, 2} {
				route.roundTrips.Store(0)
				w, err := f.TakeOverAs(t.Context(), fence.Stamp{Token: token}, fmt.Sprint("order/", order))
				testutil.Must(t, err)
				takeovers[token] = append(takeovers[token], route.roundTrips.Swap(0))
				expect(t, fence.Accepted, "")(w.Write(t.Context(), d.script()))
				writes = append(writes, route.roundTrips.Load())
			}
		}
		got := counts{slices.Min(takeovers[1]), slices.Min(takeovers[2]), slices.Min(writes)}
		if want := wants[d.Dialect]; got != want {
			t.Errorf("the round trips are %+v, want %+v", got, want)
		}
	})
}

// MySQL begins a takeover without BEGIN. Its commit is held back here, so its changes must be invisible. At serializable, its
// search for a partial commit would lock the gap in which a neighbour records its id.
func TestTakeoverLocksNoGap(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.MySQL).with(t, func(l *location) { l.Isolation = "serializable" })
	neighbour := d.takeOver(withOperations, "b", 1)
	pool, route := d.throughProxy(t)
	pool.db.SetMaxOpenConns(1)
	f := pool.fence(sqlfence.Config{Timeout: patience})
	commit := route.strike(1, 1, fencetest.HoldRequest)
	done := make(chan error, 1)
	go func() {
		_, err := f.TakeOverAs(t.Context(), fence.Stamp{Token: 1}, "a")
		done <- err
	}()
	<-commit.Hit
	d.wantNumber("SELECT count(*) FROM tenure_fence WHERE name = 'a'", 0)
	ctx, cancel := context.WithTimeout(t.Context(), patience/4)
	defer cancel()
	expect(t, fence.Accepted, "")(neighbour.Do(ctx, "op", d.script()))
	commit.Release()
	testutil.Must(t, <-done)
	pool.wantNumber("SELECT @@autocommit AND @@innodb_lock_wait_timeout = @@GLOBAL.innodb_lock_wait_timeout", 1)
}
