package cassandra

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/shard"
)

// claimTokens runs a process that takes a lock and a shard, and returns their tokens.
func claimTokens(t *testing.T, cluster *gocql.ClusterConfig) (lock, ofShard ownership.Token) {
	t.Helper()
	c := openClient(t, cluster, developmentConfig())
	_, err := ownership.WithLock(t.Context(), c, "lock", time.Minute, func(_ context.Context, tenure *ownership.Tenure) error {
		lock = tenure.Token()
		return nil
	})
	testutil.Must(t, err)
	backend, err := Shards(t.Context(), c.Session(), developmentConfig())
	testutil.Must(t, err)
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	_ = shard.Run(ctx, backend, shard.Config{Name: "set", Size: 1}, func(ctx context.Context, _ int, tenure *ownership.Tenure) error {
		ofShard = tenure.Token()
		stop()
		<-ctx.Done()
		return nil
	})
	testutil.Must(t, c.Close(t.Context()))
	return lock, ofShard
}

func TestTokensRiseAfterALoss(t *testing.T) {
	for _, loss := range [][]string{
		{"TRUNCATE app." + cqlname.OwnershipTable, "TRUNCATE app." + cqlname.ShardTable},
		{"DROP TABLE app." + cqlname.OwnershipTable},
		{"DROP TABLE app." + cqlname.ShardTable},
		{"DROP KEYSPACE app"},
	} {
		onEmptyCluster(t, 1, func(t *testing.T, cluster *gocql.ClusterConfig) {
			lock, ofShard := claimTokens(t, cluster)
			operator := openClient(t, cluster, developmentConfig())
			for _, cql := range loss {
				execute(t, operator.Session(), cql)
			}
			time.Sleep(time.Millisecond)
			if nextLock, nextShard := claimTokens(t, cluster); nextLock <= lock || nextShard <= ofShard {
				t.Errorf("after %q, tokens %d and %d follow %d and %d", loss, nextLock, nextShard, lock, ofShard)
			}
		})
	}
}

// A node that is a year behind is the same to Tenure as a process that is a year ahead.
func TestOneClockThatIsAheadRaisesNoToken(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for _, nodeAhead := range []time.Duration{0, year, -year} {
		testutil.Bubble(t, func(t *testing.T) {
			c := cqlfake.Start(t, cqlfake.Options{Now: func() time.Time { return time.Now().Add(nodeAhead) }})
			earlierClock := func() ownership.Token { return ownership.Token(time.Now().Add(min(nodeAhead, 0)).UnixMicro()) }
			before := earlierClock()
			lock, ofShard := claimTokens(t, c.ClusterConfig())
			limit := earlierClock() + 1001 // The node's time is rounded up to a millisecond.
			if min(lock, ofShard) <= before || max(lock, ofShard) > limit {
				t.Errorf("with a node that is %v ahead, the tokens are %d and %d, want them above %d and at most %d", nodeAhead, lock, ofShard, before, limit)
			}
		})
	}
}

// A store from NewStore has not read a node's clock yet, and a standby's reading can be a minute old.
func TestTokenHasTheTimeOfItsClaim(t *testing.T) {
	withSchema(t, func(s *fixture) {
		store, err := NewStore(s.session, testConfig())
		s.succeed(err)
		own, err := lease.New(lease.Config{Store: store, Owner: "a"})
		s.succeed(err)
		defer own.Close(s.Context())
		for _, pause := range []time.Duration{500 * time.Millisecond, 30 * time.Second, 0} {
			now := ownership.Token(time.Now().UnixMicro())
			tenure, err := own.Acquire(s.Context(), "lock")
			s.succeed(err)
			if tenure.Token() <= now {
				s.Errorf("got token %d at %d", tenure.Token(), now)
			}
			s.succeed(tenure.Release(s.Context()))
			time.Sleep(pause)
		}
	})
}

func TestCorrectedClockCountsAtTheNextClaim(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := cqlfake.Start(t, cqlfake.Options{Now: func() time.Time { return time.Now().Add(-time.Hour) }})
		db := openClient(t, c.ClusterConfig(), developmentConfig())
		c.Advance(time.Hour)
		var readings atomic.Int64
		c.Observe(func(r cqlfake.Request) {
			if !r.Answered && len(r.Statements) == 1 && strings.Contains(r.Statements[0].Text, "now()") {
				readings.Add(1)
			}
		})
		// The claim of a new name reads the replication anyway. Only the first one needs a further reading.
		for i, want := range []int64{2, 1} {
			time.Sleep(10 * time.Second)
			readings.Store(0)
			now := ownership.Token(time.Now().UnixMicro())
			tenure, err := db.Acquire(t.Context(), fmt.Sprint("lock-", i))
			testutil.Must(t, err)
			if tenure.Token() <= now || readings.Load() != want {
				t.Errorf("claim %d: token %d at %d, after %d readings; want %d readings", i, tenure.Token(), now, readings.Load(), want)
			}
			testutil.Must(t, tenure.Release(t.Context()))
		}
	})
}

// A crash of the servers takes a fence back to an earlier batch of the same owner.
func TestLostBatchesAreRecoverable(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		s.want(s.write(s.Context(), put(1, "a")), fence.Accepted, nil)
		execute(s.T, s.session, "UPDATE app.shelf SET fence_seq = 0 WHERE id = 'a' IF fence_seq = 1")
		got := s.write(s.Context(), put(1, "b"))
		s.want(got, fence.NotApplied, ErrFenceGone)
		if !errors.Is(got.err, ownership.ErrRecoverable) {
			s.Errorf("got %v, want a recoverable error", got.err)
		}
	})
}
