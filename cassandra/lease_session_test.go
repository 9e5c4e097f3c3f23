package cassandra

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/shard"
)

// renewalCounts is a hook.
type renewalCounts struct{ applied, failed atomic.Int64 }

func (c *renewalCounts) OnRenewal(e ownership.RenewalEvent) {
	if e.Outcome == ownership.Applied {
		c.applied.Add(1)
	} else {
		c.failed.Add(1)
	}
}

// holdLock acquires a lock, which is released at the end of the test.
func holdLock(t *testing.T, own ownership.Ownership) {
	held, err := own.Acquire(t.Context(), "leader")
	testutil.Must(t, err)
	t.Cleanup(func() { _ = errors.Join(held.Release(context.Background()), own.Close(context.Background())) })
}

func TestRenewalsDoNotWaitBehindTheApplicationsWrites(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, start := range map[string]func(*testing.T, *Client, Config){
		"Open": func(t *testing.T, db *Client, _ Config) { holdLock(t, db) },
		"New": func(t *testing.T, db *Client, cfg Config) {
			own, err := New(t.Context(), db.Session(), cfg)
			testutil.Must(t, err)
			holdLock(t, own)
		},
		"NewStore": func(t *testing.T, db *Client, cfg Config) {
			store, err := NewStore(db.Session(), cfg)
			testutil.Must(t, err)
			own, err := lease.New(cfg.withDefaults().leaseConfig(store))
			testutil.Must(t, err)
			holdLock(t, own)
		},
		"Shards": func(t *testing.T, db *Client, cfg Config) {
			backend, err := Shards(t.Context(), db.Session(), cfg)
			testutil.Must(t, err)
			m, err := shard.Join(t.Context(), backend, shard.Config{Name: "set", Size: 4}, func(context.Context, int, *ownership.Tenure) error { return nil })
			testutil.Must(t, err)
			t.Cleanup(func() { _ = m.Close(context.Background()) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSchema(t, func(s *fixture) {
				s.c.Heal()
				const rate, period = 1_000_000, 30 * time.Second
				cluster, link := s.behindLink(slowlink.Config{RoundTrip: 10 * time.Millisecond, Rate: rate})
				var renewals renewalCounts
				cfg := testConfig()
				cfg.Hooks = ownership.Hooks{&renewals}
				db := openClient(s.T, cluster, cfg)
				start(s.T, db, cfg)
				time.Sleep(5 * time.Second)

				load := s.timeout(period)
				value := make([]byte, 250_000)
				var writers sync.WaitGroup
				for i := range 32 {
					writers.Go(func() {
						for load.Err() == nil {
							_ = db.Session().Query("INSERT INTO app.shelf (id, k, v) VALUES ('a', ?, ?)", i, value).WithContext(load).Exec()
							time.Sleep(time.Millisecond)
						}
					})
				}
				writers.Wait()
				if link.Sent() < rate*int64(period/time.Second)*9/10 {
					s.Errorf("the link was not full: it carried %d bytes", link.Sent())
				}
				if renewals.failed.Load() > 0 || renewals.applied.Load() < 5 {
					s.Errorf("%d renewals failed, and %d were applied", renewals.failed.Load(), renewals.applied.Load())
				}
			})
		})
	}
}

func TestOpenLeavesNoConnection(t *testing.T) {
	usedPolicy := func(t *testing.T, cluster *gocql.ClusterConfig, _ *Config) {
		cluster.PoolConfig.HostSelectionPolicy = gocql.TokenAwareHostPolicy(gocql.RoundRobinHostPolicy())
		testutil.Must(t, openClient(t, cluster, testConfig()).Close(t.Context()))
	}
	for name, spoil := range map[string]func(*testing.T, *gocql.ClusterConfig, *Config){
		"after Close":                     nil,
		"if the data session fails":       usedPolicy,
		"if the schema is refused":        func(_ *testing.T, _ *gocql.ClusterConfig, cfg *Config) { cfg.Replication = map[string]int{"other": 3} },
		"if the session file is unusable": func(t *testing.T, _ *gocql.ClusterConfig, cfg *Config) { cfg.SessionFile = t.TempDir() },
	} {
		for _, keyspace := range []string{"", "app"} {
			testutil.Bubble(t, func(t *testing.T) {
				fake := cqlfake.Start(t, cqlfake.Options{Nodes: 3})
				cluster := fake.ClusterConfig()
				cluster.Keyspace = keyspace
				cfg := testConfig()
				if spoil != nil {
					spoil(t, cluster, &cfg)
				}
				db, err := Open(t.Context(), cluster, cfg)
				if (err == nil) != (spoil == nil) {
					t.Errorf("%s: Open returned %v", name, err)
				}
				testutil.Must(t, db.Close(t.Context()))
				time.Sleep(time.Second)
				if slices.ContainsFunc(fake.Nodes(), func(n *cqlfake.Node) bool { return n.Connections() > 0 }) {
					t.Errorf("%s: a connection is still open, with the default keyspace %q", name, keyspace)
				}
			})
		}
	}
}
