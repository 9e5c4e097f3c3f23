package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestRoundTripDelaysNodesAndNotClients(t *testing.T) {
	FullOnly(t)
	const roundTrip = 400 * time.Millisecond
	c := start(t, Cassandra{Nodes: 3, Relay: true})
	run(t, c, 0, `CREATE KEYSPACE relay WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}`)
	run(t, c, 0, `CREATE TABLE relay.t (k int PRIMARY KEY)`)

	testutil.Must(t, c.SetRoundTrip(roundTrip))
	for i := range c.Nodes() {
		if took := quickestWrite(t, c, i, gocql.Quorum); took < roundTrip || took >= 2*roundTrip {
			t.Errorf("a QUORUM write on node %d took %s, want one round trip of %s", i, took, roundTrip)
		}
		if took := quickestWrite(t, c, i, gocql.One); took >= roundTrip/2 {
			t.Errorf("a write that needs only node %d took %s, want no delay", i, took)
		}
	}

	testutil.Must(t, c.Heal(t.Context()))
	if took := quickestWrite(t, c, 0, gocql.Quorum); took >= roundTrip/2 {
		t.Errorf("a QUORUM write took %s after Heal, want no delay", took)
	}
}

// quickestWrite returns the least time of several writes through node i, which a busy machine hardly changes.
func quickestWrite(t *testing.T, c *Cluster, i int, level gocql.Consistency) time.Duration {
	t.Helper()
	quickest := time.Hour
	on(t, c, i, func(ctx context.Context, s *gocql.Session) error {
		for range 4 {
			began := time.Now()
			err := s.Query(`INSERT INTO relay.t (k) VALUES (1)`).WithContext(ctx).Consistency(level).Exec()
			if err != nil {
				return err
			}
			quickest = min(quickest, time.Since(began))
		}
		return nil
	})
	return quickest
}

func TestRoundTripNeedsARelay(t *testing.T) {
	if err := new(Cluster).SetRoundTrip(time.Millisecond); err == nil {
		t.Error("a cluster without a relay accepted a round trip")
	}
}
