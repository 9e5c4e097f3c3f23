package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// shared holds the clusters of this test process, one a description.
var shared struct {
	mu       sync.Mutex         // held while a cluster starts: two at once would only slow each other down
	running  bool               // within Run
	clusters map[any]*startOnce // by a Cassandra or a Kafka, with its defaults and without its Log
}

// A startOnce is the outcome of one start. A failed one is not tried again: it would fail every test as slowly.
type startOnce struct {
	cluster *Cluster
	err     error
}

// Run runs the tests, ends every cluster that ForTest has started, and returns the exit code, which is not 0 either when
// a cluster could not be ended. It first unsets the variables that name the servers of the tenure command and of SQL
// clients. A package that uses ForTest needs
//
//	func TestMain(m *testing.M) { os.Exit(cluster.Run(m)) }
func Run(m interface{ Run() int }) int {
	if _, err := selectedProfile(); err != nil {
		fmt.Println(err)
		return 2
	}
	unsetClientVariables()
	shared.mu.Lock()
	shared.running, shared.clusters = true, map[any]*startOnce{}
	shared.mu.Unlock()
	code := m.Run()
	shared.mu.Lock()
	defer shared.mu.Unlock()
	shared.running = false
	for _, s := range shared.clusters {
		if s.cluster == nil {
			continue
		}
		if err := s.cluster.Close(); err != nil {
			fmt.Println(err)
			code = max(code, 1)
		}
	}
	return code
}

// ForTest returns the cluster that cfg describes, whole. The first test to ask starts it, all later ones of the same test
// process share it, healed when a test before left nodes frozen or dead: so keep data apart by keyspace, and let no other
// test run in parallel to one that faults nodes. Run ends the cluster; the test must not.
//
// Where no server can be had, the test fails when CI is set, and is skipped otherwise, with what to install. Any other
// failure to start fails the test. A failed test logs the nodes that do not run.
func (cfg Cassandra) ForTest(t testing.TB) *Cluster {
	t.Helper()
	key, err := cfg.resolve()
	key.Log = nil
	return forTest(t, key, err, func(ctx context.Context) (*Cluster, error) {
		if cfg.Log == nil {
			cfg.Log = t.Output()
		}
		return cfg.Start(ctx)
	})
}

// ForTest is that of [Cassandra] for a Kafka cluster; keep data apart by topic and group.
func (cfg Kafka) ForTest(t testing.TB) *Cluster {
	t.Helper()
	key, err := cfg.resolve()
	key.Log = nil
	return forTest(t, key, err, func(ctx context.Context) (*Cluster, error) {
		if cfg.Log == nil {
			cfg.Log = t.Output()
		}
		return cfg.Start(ctx)
	})
}

// forTest is ForTest of the description key, which has the faults err.
func forTest(t testing.TB, key any, err error, start func(context.Context) (*Cluster, error)) *Cluster {
	t.Helper()
	if isShared(key) {
		start = func(ctx context.Context) (*Cluster, error) { return connectShared(ctx, key == commonKafka) }
	}
	var c *Cluster
	if err == nil {
		// Not bound to the test: what it starts is for all.
		c, err = share(key, func() (*Cluster, error) { return start(context.WithoutCancel(t.Context())) })
	}
	if errors.Is(err, ErrNoServer) && !underCI() {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Log("cluster:", c.Chosen())
	if err := c.Heal(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		for _, n := range c.nodes {
			if state := n.State(); state != Running {
				t.Logf("cluster: %s is %s; the end of its log:\n%s", n.name, state, n.Log(logLines))
			}
		}
	})
	return c
}

// share starts the cluster, or returns the one that is there.
func share(key any, start func() (*Cluster, error)) (*Cluster, error) {
	shared.mu.Lock()
	defer shared.mu.Unlock()
	if !shared.running {
		return nil, errors.New("cluster: ForTest needs, in this package: func TestMain(m *testing.M) { os.Exit(cluster.Run(m)) }")
	}
	s := shared.clusters[key]
	if s == nil {
		s = &startOnce{}
		s.cluster, s.err = start()
		shared.clusters[key] = s
	}
	return s.cluster, s.err
}

// FullOnly skips a long test unless TENURE_SIZE is long or full.
func FullOnly(t testing.TB) {
	t.Helper()
	testutil.FullOnly(t)
}

// StartedOnly skips a test if the cluster is an existing one from the environment. The reason says what the test does,
// such as "kills brokers".
func (c *Cluster) StartedOnly(t testing.TB, reason string) {
	t.Helper()
	if !c.CanFault() {
		t.Skipf("not applicable: the test %s, so it needs its own servers: unset %s and %s", reason, cassandraVariables.addresses, kafkaVariables.addresses)
	}
}
