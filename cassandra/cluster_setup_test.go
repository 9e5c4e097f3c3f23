package cassandra

import (
	"errors"
	"io"
	"log"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// connectWith opens a session on a configuration that the test has changed.
func connectWith(t *testing.T, c *cqlfake.Cluster, cfg Config, change func(*gocql.ClusterConfig)) *gocql.Session {
	t.Helper()
	cluster := c.ClusterConfig()
	cluster.Logger = log.New(io.Discard, "", 0)
	change(cluster)
	s, err := Connect(t.Context(), cluster, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// onTwoDataCenters runs a test in virtual time, with the ownership tables in dc1 under LOCAL_SERIAL.
func onTwoDataCenters(t *testing.T, test func(*testing.T, *cqlfake.Cluster, Config)) {
	synctest.Test(t, func(t *testing.T) {
		testutil.Linger(t)
		c := cqlfake.Start(t, cqlfake.Options{Nodes: 6, DataCenters: []string{"dc1", "dc2"}})
		cfg := Config{Keyspace: "app", Owner: "o", Serial: gocql.LocalSerial, DataCenter: "dc1", Replication: map[string]int{"dc1": 3}}
		if err := CreateSchema(t.Context(), session(t, c, cfg), cfg); err != nil {
			t.Fatal(err)
		}
		c.Observe(func(r cqlfake.Request) {
			if r.Conditional() && r.Node.DataCenter() != "dc1" {
				t.Errorf("a node in %s coordinated a lightweight transaction", r.Node.DataCenter())
			}
		})
		test(t, c, cfg)
	})
}

// acquireOnce acquires and releases a resource, and returns the token.
func acquireOnce(t *testing.T, s *gocql.Session, cfg Config) ownership.Token {
	t.Helper()
	own, err := New(t.Context(), s, cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer own.Close(t.Context())
	held, err := own.TryAcquire(t.Context(), "r")
	if err != nil {
		t.Fatal(err)
	}
	defer held.Release(t.Context())
	return held.Token()
}

func TestDisableInitialHostLookup(t *testing.T) {
	onTwoDataCenters(t, func(t *testing.T, c *cqlfake.Cluster, cfg Config) {
		s := connectWith(t, c, cfg, func(c *gocql.ClusterConfig) { c.DisableInitialHostLookup = true })
		for range 10 {
			acquireOnce(t, s, cfg)
		}
		if r, err := Check(t.Context(), s, cfg); err != nil || r.Err() != nil || len(r.Unchecked) > 0 {
			t.Errorf("%v, %v", r, err)
		}
	})
}

func TestKeyspaceInAnotherDataCenter(t *testing.T) {
	onTwoDataCenters(t, func(t *testing.T, c *cqlfake.Cluster, cfg Config) {
		filter := func(c *gocql.ClusterConfig) { c.HostFilter = gocql.DataCentreHostFilter("dc1") }
		tokenAware := func(c *gocql.ClusterConfig) {
			c.PoolConfig.HostSelectionPolicy = gocql.TokenAwareHostPolicy(gocql.RoundRobinHostPolicy())
		}
		sessions := []*gocql.Session{
			connectWith(t, c, cfg, filter),
			connectWith(t, c, cfg, func(c *gocql.ClusterConfig) { filter(c); tokenAware(c) }),
			connectWith(t, c, cfg, func(c *gocql.ClusterConfig) { c.Keyspace = "app"; tokenAware(c) }),
		}
		execute(t, sessions[0], "CREATE KEYSPACE other WITH replication = {'class': 'NetworkTopologyStrategy', 'dc2': 3}")
		time.Sleep(5 * time.Second) // gocql debounces schema events
		sessions = append(sessions, connectWith(t, c, cfg, func(c *gocql.ClusterConfig) { c.Keyspace = "other"; filter(c) }))
		for _, s := range sessions {
			acquireOnce(t, s, cfg)
		}
	})
}

func TestTokensSurviveDefaultTTL(t *testing.T) {
	onTwoDataCenters(t, func(t *testing.T, c *cqlfake.Cluster, cfg Config) {
		s := session(t, c, cfg)
		execute(t, s, "ALTER TABLE app.tenure_ownership WITH default_time_to_live = 3")
		cfg.TokenFloor = 1 << 52 // Above the time, which would hide the loss of the counter.
		first := acquireOnce(t, s, cfg)
		cfg.TokenFloor = 0
		time.Sleep(5 * time.Second)
		if second := acquireOnce(t, s, cfg); second <= first {
			t.Errorf("token %d after %d", second, first)
		}
	})
}

func TestFenceSurvivesDefaultTTL(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		execute(s.T, s.session, "ALTER TABLE app.shelf WITH default_time_to_live = 3")
		for _, key := range []string{"a", "new"} {
			w, err := s.f.TakeOverAs(s.Context(), fence.Stamp{Token: 2}, key)
			if err != nil {
				s.Fatal(err)
			}
			for range 2 {
				time.Sleep(5 * time.Second)
				if _, err := w.Write(s.Context(), CQL("INSERT INTO app.shelf (id, k) VALUES (?, 1)", key)); err != nil {
					s.Error(err)
				}
			}
			if _, err := s.f.TakeOverAs(s.Context(), fence.Stamp{Token: 1}, key); !errors.Is(err, fence.ErrStale) {
				s.Errorf("token 1 after 2: %v", err)
			}
		}
	})
}

func TestClockCheckNeedsNoSettingsPermission(t *testing.T) {
	onTwoDataCenters(t, func(t *testing.T, c *cqlfake.Cluster, cfg Config) {
		c.Inject(cqlfake.Fault{Table: "system_views.settings", Times: -1, Err: &cqlfake.Error{Code: cqlfake.CodeUnauthorized}})
		c.Node(2).Advance(10 * time.Second)
		r, err := Check(t.Context(), session(t, c, cfg), cfg)
		wantFaults(t, r.Err(), "clocks differ")
		if text := r.String(); err != nil || !strings.Contains(text, "GRANT SELECT ON system_views.settings") || strings.Contains(text, "MODIFY") {
			t.Errorf("%v, %v", r, err)
		}
	})
}

func TestFenceReportsUnsafeKeyspace(t *testing.T) {
	for want, options := range map[string]string{
		"one replica":    "{'class': 'NetworkTopologyStrategy', 'dc1': 1}",
		"durable_writes": "{'class': 'NetworkTopologyStrategy', 'dc1': 3} AND durable_writes = false",
		"SimpleStrategy": "{'class': 'SimpleStrategy', 'replication_factor': 3}",
	} {
		onTwoDataCenters(t, func(t *testing.T, c *cqlfake.Cluster, cfg Config) {
			s, hook := session(t, c, cfg), &eventLog{}
			execute(t, s, "CREATE KEYSPACE data WITH replication = "+options)
			execute(t, s, "CREATE TABLE data.t (p int, c int, PRIMARY KEY (p, c))")
			execute(t, s, AddColumns("data", "t"))
			table := FenceConfig{Keyspace: "data", Table: "t", Serial: cfg.Serial, DataCenter: cfg.DataCenter, Hooks: ownership.Hooks{hook}}
			if _, err := NewFence(t.Context(), s, table); err != nil {
				t.Fatal(err)
			}
			wantFaults(t, errors.Join(hook.troubles...), want)
			r, err := checkFence(t.Context(), s, table)
			if err != nil {
				t.Fatal(err)
			}
			wantFaults(t, r.Err(), want)
		})
	}
}
