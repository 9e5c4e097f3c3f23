package cassandra

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

// A process that starts while a node is frozen need not wait until the driver has given
// that one up, after half a minute: only for its answer as a contact point.
func TestConnectWhileANodeIsFrozen(t *testing.T) {
	for i := range 3 {
		synctest.Test(t, func(t *testing.T) {
			testutil.Linger(t)
			c, cfg := cqlfake.Start(t, cqlfake.Options{Nodes: 3}), testConfig()
			c.Inject(cqlfake.Fault{Node: c.Nodes()[i], Kind: cqlfake.Everything, Times: -1, Answer: cqlfake.NoAnswer})
			defer c.Heal()
			began, cluster := time.Now(), c.ClusterConfig()
			cluster.Logger = log.New(io.Discard, "", 0)
			s, err := Connect(t.Context(), cluster, cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			if took := time.Since(began); took > cluster.ConnectTimeout+time.Second {
				t.Errorf("without node %d it took %v", i, took)
			}
		})
	}
}

// Where no node answers before ctx ends, the error says what to look at.
func TestConnectToSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.Linger(t)
		c := cqlfake.Start(t, cqlfake.Options{})
		c.Inject(cqlfake.Fault{Kind: cqlfake.Everything, Times: -1, Answer: cqlfake.NoAnswer})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		cluster := c.ClusterConfig()
		cluster.Logger = log.New(io.Discard, "", 0)
		_, err := Connect(ctx, cluster, testConfig())
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "check that Cassandra is up") {
			t.Errorf("%v", err)
		}
	})
}

// The driver looks up the replicas of a keyspace on a connection that breaks: it comes to
// itself again. In real time, for a lock that is never released lets no bubble go on.
func TestConnectionBreaksWhileReplicasAreLookedUp(t *testing.T) {
	c := cqlfake.Start(t, cqlfake.Options{Nodes: 3})
	s := session(t, c, testConfig())
	execute(t, s, "CREATE KEYSPACE app WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 3}")
	execute(t, s, "CREATE TABLE app.t (id int, row int, PRIMARY KEY (id, row))")
	execute(t, s, AddColumns("app", "t"))

	net := &brittle{Cluster: c, broken: make(chan struct{})}
	cluster := c.ClusterConfig()
	cluster.Dialer, cluster.Logger = net, log.New(io.Discard, "", 0)
	if err := Configure(cluster, testConfig()); err != nil {
		t.Fatal(err)
	}
	s, err := cluster.CreateSession()
	if err != nil {
		t.Fatal(err)
	}
	f, err := NewFence(t.Context(), s, FenceConfig{Keyspace: "app", Table: "t"})
	if err == nil {
		_, err = f.TakeOverAs(t.Context(), fence.Stamp{Resource: "r", Token: 1}, 1)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() { go s.Close() }() // gocql 1.7.0 may never return from it while it looks for nodes
	<-net.broken
	free := make(chan struct{})
	go func() {
		cluster.PoolConfig.HostSelectionPolicy.SetPartitioner("") // takes the lock in which the lookup may be
		close(free)
	}()
	select {
	case <-free:
	case <-time.After(time.Minute):
		panic("the driver's policy hangs")
	}
}

// brittle is a network on which the first request for a keyspace's replicas breaks its
// connection. It is the driver's, by its spacing.
type brittle struct {
	*cqlfake.Cluster
	once   sync.Once
	broken chan struct{}
}

func (b *brittle) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := b.Cluster.DialContext(ctx, network, address)
	return &brittleConn{c, b}, err
}

type brittleConn struct {
	net.Conn
	b *brittle
}

func (c *brittleConn) Write(p []byte) (n int, err error) {
	if bytes.Contains(p, []byte("SELECT durable_writes, replication")) {
		c.b.once.Do(func() {
			close(c.b.broken)
			err = &net.OpError{Op: "write", Err: syscall.ECONNRESET}
		})
	}
	if err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}
