package cassandra

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// roundTrip exceeds the interval between the polls of a handover.
const roundTrip = 20 * time.Millisecond

// countRoundTrips makes every request take roundTrip, except the polls of a table and the writes of sessions. A duration in
// virtual time then counts the other requests that were sent one after another.
func (s *fixture) countRoundTrips(polled string) {
	counts := func(r cqlfake.Request) bool {
		if r.Conditional() { // A process opens its session only before its first claim.
			return !strings.Contains(r.Statements[0].Text, cqlname.SessionTable)
		}
		return !strings.Contains(r.Statements[0].Text, polled)
	}
	time.Sleep(time.Minute) // gocql reads a new schema under a mutex, and a wait for that stops virtual time.
	s.c.Heal()
	s.c.Inject(cqlfake.Fault{If: counts, Times: -1, Delay: roundTrip})
}

// wantTwoRequests checks the lower quartile, because a handover can coincide with a periodic read.
func (s *fixture) wantTwoRequests(handovers []time.Duration) {
	s.Helper()
	slices.Sort(handovers)
	if n := handovers[len(handovers)/4] / roundTrip; n != 2 {
		s.Errorf("a handover waits for %d requests besides the poll, want the release and the claim: %v", n, handovers)
	}
}

func TestPlannedMoveWaitsForTwoRequests(t *testing.T) {
	testutil.SkipIfShort(t)
	withSchema(t, func(s *fixture) {
		s.countRoundTrips(cqlname.ShardTable)
		events := make(chan time.Time, 2)
		work := func(ctx context.Context, _ int, _ *ownership.Tenure) error {
			events <- time.Now()
			<-ctx.Done()
			events <- time.Now()
			return nil
		}
		join := func(n int) *shard.Member {
			backend, err := Shards(s.Context(), s.session, Config{Keyspace: "app", Owner: fmt.Sprint("member-", n)})
			s.succeed(err)
			m, err := shard.Join(s.Context(), backend, shard.Config{Name: "set", Size: 1}, work)
			s.succeed(err)
			return m
		}
		giver := join(0)
		<-events
		var gaps []time.Duration
		for n := range 31 {
			receiver := join(n + 1)
			time.Sleep(5 * time.Second) // What it has read at its start is then too old.
			s.succeed(giver.Drain(s.Context()))
			stopped := <-events
			gaps = append(gaps, (<-events).Sub(stopped))
			s.succeed(giver.Close(s.Context()))
			giver = receiver
		}
		s.succeed(giver.Close(s.Context()))
		s.wantTwoRequests(gaps)
	})
}

func TestContendedLockWaitsForTwoRequests(t *testing.T) {
	testutil.SkipIfShort(t)
	withSchema(t, func(s *fixture) {
		s.countRoundTrips(cqlname.OwnershipTable)
		var mu sync.Mutex
		var gaps []time.Duration
		released := time.Now()
		var clients sync.WaitGroup
		for n := range 16 { // Each waits for longer than a reading of the replication is valid.
			own, err := New(s.Context(), s.session, Config{Keyspace: "app", Owner: fmt.Sprint("client-", n)})
			s.succeed(err)
			defer own.Close(s.Context())
			clients.Go(func() {
				time.Sleep(5 * time.Second) // The reading from its start expires.
				for range 8 {
					held, err := own.Acquire(s.Context(), "lock")
					if err != nil {
						s.Error(err)
						return
					}
					mu.Lock()
					gaps = append(gaps, time.Since(released))
					mu.Unlock()
					time.Sleep(4 * roundTrip)
					mu.Lock()
					released = time.Now()
					mu.Unlock()
					_ = held.Release(s.Context())
				}
			})
		}
		clients.Wait()
		s.wantTwoRequests(gaps)
	})
}
