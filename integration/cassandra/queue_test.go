package cassandra_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

func openOwnership(t testing.TB, store lease.Store) *lease.Ownership {
	t.Helper()
	own, err := lease.New(lease.Config{Store: store, Owner: "tester"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		// Close would wait for the tenures that the test still holds.
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
		defer cancel()
		_ = own.Close(ctx)
	})
	return own
}

func mustAcquire(t testing.TB, own *lease.Ownership, resource string) *ownership.Tenure {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	held, err := own.Acquire(ctx, resource)
	if err != nil {
		t.Fatal(err)
	}
	return held
}

func mustRelease(t testing.TB, held *ownership.Tenure) {
	t.Helper()
	if err := held.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
}

type requestCounter struct{ atomic.Int64 }

func (c *requestCounter) ObserveQuery(context.Context, gocql.ObservedQuery) { c.Add(1) }
func (c *requestCounter) ObserveBatch(context.Context, gocql.ObservedBatch) { c.Add(1) }

func countedSession(t testing.TB, cfg cassandra.Config) (*gocql.Session, *requestCounter) {
	t.Helper()
	requests := new(requestCounter)
	config := plain(server().ForTest(t))
	config.QueryObserver = requests
	config.BatchObserver = requests
	s, err := cassandra.Connect(t.Context(), config, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s, requests
}

// A standby waits for 250 resources with defaults.
func TestIdleStandby(t *testing.T) {
	cluster.FullOnly(t)
	cfg := base(t, perResource)
	for _, n := range []int{1, 10, 250} {
		t.Run(fmt.Sprint(n, " holders"), func(t *testing.T) {
			shared := connect(t, cfg)
			var holders []*lease.Ownership
			for range n {
				holders = append(holders, openOwnership(t, newStore(t, shared, cfg)))
			}
			s, requests := countedSession(t, cfg)
			standby := openOwnership(t, newStore(t, s, cfg))
			var held []*ownership.Tenure
			for i := range 250 {
				held = append(held, mustAcquire(t, holders[i%n], fresh("idle")))
			}
			acquired := make(chan error, len(held))
			var calls sync.WaitGroup
			t.Cleanup(calls.Wait)
			for _, h := range held {
				calls.Go(func() {
					_, err := standby.Acquire(t.Context(), h.Resource())
					acquired <- err
				})
			}
			time.Sleep(45 * time.Second) // until the sweep of the rows is at its full rate
			before := requests.Load()
			time.Sleep(15 * time.Second)
			rate := float64(requests.Load()-before) / 15

			var longest time.Duration
			for _, h := range held[:10] {
				began := time.Now()
				mustRelease(t, h)
				if err := <-acquired; err != nil {
					t.Fatal(err)
				}
				longest = max(longest, time.Since(began))
			}
			testutil.Figure(t, "%.1f requests a second, longest handover %v", rate, longest)
			if rate >= 30 || longest > 5*time.Second {
				t.Error("want under 30 requests a second, and handovers within 5 s")
			}
		})
	}
}

func TestKeyspaceWithoutHints(t *testing.T) {
	cluster.FullOnly(t)
	cfg := blank(t)
	s, requests := countedSession(t, cfg)
	if err := cassandra.CreateSchema(t.Context(), s, cfg); err != nil {
		t.Fatal(err)
	}
	if err := s.Query("DROP TABLE " + cfg.Keyspace + "." + cqlname.HintTable).Exec(); err != nil {
		t.Fatal(err)
	}
	report, err := cassandra.Check(t.Context(), s, cfg)
	if err != nil || report.Err() != nil || !strings.Contains(report.String(), "waiters are served in no particular order") {
		t.Errorf("Check must only warn: %v, %v", report, err)
	}
	observer, err := cassandra.NewObserver(t.Context(), s, cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer observer.Close(context.Background())
	owners := []*lease.Ownership{openOwnership(t, newStore(t, s, cfg)), openOwnership(t, newStore(t, s, cfg))}

	held := mustAcquire(t, owners[0], "lock")
	for i := range 4 {
		previous := held
		time.AfterFunc(300*time.Millisecond, func() { _ = previous.Release(t.Context()) })
		held = mustAcquire(t, owners[(i+1)%2], "lock")
		if held.Token() <= previous.Token() {
			t.Errorf("token %d after %d", held.Token(), previous.Token())
		}
	}
	for _, lister := range []ownership.WaiterLister{observer, owners[0]} {
		if list, err := lister.Waiters(t.Context(), "lock"); err != nil || len(list) > 0 {
			t.Errorf("Waiters: %v, %v", list, err)
		}
	}

	before := requests.Load()
	for range 100 {
		mustRelease(t, held)
		held = mustAcquire(t, owners[0], "lock")
	}
	if n := requests.Load() - before; n > 220 {
		t.Errorf("%d requests for 100 turns, want two each and a few probes", n)
	}
}

// BenchmarkUncontendedAcquire times Acquire and Release with and without the queue, in turn, and reports medians.
//
//	go test ./cassandra -run '^$' -bench UncontendedAcquire -benchtime 1000x
func BenchmarkUncontendedAcquire(b *testing.B) {
	cfg := base(b, perResource)
	store := newStore(b, connect(b, cfg), cfg)
	other := openOwnership(b, struct{ lease.Store }{store})
	resources := []struct {
		name string
		next func(b *testing.B, last string) string
	}{
		{"same resource", func(_ *testing.B, last string) string { return last }},
		{"new resource", func(*testing.B, string) string { return fresh("new") }},
		{"released by another process", func(b *testing.B, _ string) string {
			resource := fresh("used")
			mustRelease(b, mustAcquire(b, other, resource))
			return resource
		}},
	}
	for _, r := range resources {
		b.Run(r.name, func(b *testing.B) {
			with := &timedTurns{own: openOwnership(b, store), resource: fresh("with")}
			without := &timedTurns{own: openOwnership(b, struct{ lease.Store }{store}), resource: fresh("without")}
			order := []*timedTurns{with, without}
			for b.Loop() {
				for _, turns := range order {
					turns.take(b, r.next(b, turns.resource))
				}
				slices.Reverse(order)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(medianMS(with.acquires), "acquire-ms")
			b.ReportMetric(medianMS(with.acquires)/medianMS(without.acquires), "acquire/no-queue")
			b.ReportMetric(medianMS(with.releases), "release-ms")
			b.ReportMetric(medianMS(with.releases)/medianMS(without.releases), "release/no-queue")
		})
	}
}

type timedTurns struct {
	own      *lease.Ownership
	resource string
	acquires []time.Duration
	releases []time.Duration
}

func (turns *timedTurns) take(b *testing.B, resource string) {
	began := time.Now()
	held := mustAcquire(b, turns.own, resource)
	acquired := time.Now()
	mustRelease(b, held)
	turns.releases = append(turns.releases, time.Since(acquired))
	turns.acquires = append(turns.acquires, acquired.Sub(began))
}

func medianMS(times []time.Duration) float64 {
	return slices.Sorted(slices.Values(times))[len(times)/2].Seconds() * 1000
}
