//go:build linux

package shard_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/shardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/shard"
)

// One member owns all shards, which is the most expensive case. The count starts after a minute, with the first audit.
func TestIdleRequests(t *testing.T) {
	cluster.FullOnly(t)
	t.Parallel()
	onBoth(t, func(t *testing.T, s servers) {
		large := 10_000
		if s.Brokers != nil {
			large = 1000 // three small test brokers cannot hold 30,000 replicas
		}
		for _, size := range []int{64, large} {
			t.Run(fmt.Sprint(size), func(t *testing.T) {
				t.Parallel()
				requests, ledger := new(counter), shardtest.NewLedger(t)
				m, err := shard.Join(t.Context(), s.backend(t, "a", nil, requests), shard.Config{Name: newName(), Size: size}, ledger.Work)
				testutil.Must(t, err)
				defer m.Close(context.Background())
				time.Sleep(65 * time.Second)
				rate := requests.rate(30 * time.Second)
				if testutil.Figure(t, "%.1f requests a second", rate); rate > 5 || ledger.Counts()["a"] != size {
					t.Errorf("want at most 5 with all shards running; running: %v", ledger.Counts())
				}
			})
		}
	})
}

// A standby waits for 250 resources of one holder. Its handover is timed in turn with that of a standby whose store has no
// hints, and which therefore polls its one row.
func TestPlainStandby(t *testing.T) {
	cluster.FullOnly(t)
	t.Parallel()
	s, ctx := cassandraServers(t), t.Context()
	open := func(requests *counter, hints bool) *lease.Ownership {
		db, err := s.session(ctx, requests)
		testutil.Must(t, err)
		store, err := cassandra.NewStore(db, cassandra.Config{Keyspace: keyspace})
		testutil.Must(t, err)
		if !hints {
			store = struct{ lease.Store }{store}
		}
		own, err := lease.New(lease.Config{Store: store, Owner: "test"})
		testutil.Must(t, err)
		t.Cleanup(func() { _ = own.Close(ctx) })
		return own
	}
	requests := new(counter)
	holder, shared, polling := open(new(counter), true), open(requests, true), open(new(counter), false)
	acquired := make(chan error, 500)
	contend := func(standby *lease.Ownership) *ownership.Tenure {
		held, err := holder.Acquire(ctx, newName())
		testutil.Must(t, err)
		go func() {
			_, err := standby.Acquire(ctx, held.Resource())
			acquired <- err
		}()
		return held
	}
	var held []*ownership.Tenure
	for range 250 {
		held = append(held, contend(shared))
	}
	time.Sleep(45 * time.Second) // until the sweep of the rows is at its full rate
	rate := requests.rate(15 * time.Second)
	if testutil.Figure(t, "%.1f reads a second", rate); rate > 30 {
		t.Error("want at most 30")
	}

	handOver := func(held *ownership.Tenure) time.Duration {
		time.Sleep(rand.N(lease.DefaultPollEvery))
		start := time.Now()
		testutil.Must(t, held.Release(ctx))
		testutil.Must(t, <-acquired)
		return time.Since(start)
	}
	var with, without []time.Duration
	for _, tenure := range held[:100] {
		other := contend(polling)
		with, without = append(with, handOver(tenure)), append(without, handOver(other))
	}
	if testutil.Figure(t, "median handover %v, and %v when polling the row", median(with), median(without)); slices.Max(with) > 5*time.Second {
		t.Errorf("a handover took %v, so a release hint was missed", slices.Max(with))
	}
}

func median(d []time.Duration) time.Duration { return slices.Sorted(slices.Values(d))[len(d)/2] }
