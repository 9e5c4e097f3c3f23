package slow

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// connectCounter is a gocql.ConnectObserver.
type connectCounter struct{ atomic.Int64 }

func (c *connectCounter) ObserveConnect(gocql.ObservedConnect) { c.Add(1) }

// slowQueue gives a node one thread for requests, which each write keeps waiting for 50 ms. So a full queue needs no CPU. The node
// executes a request however long it has waited.
const slowQueue = `native_transport_max_threads: 1
commitlog_sync: group
commitlog_sync_group_window: 50ms
write_request_timeout: 10s
read_request_timeout: 10s`

// A node that requires a login answers the probe of a silent connection with an error.
func TestBusyNodeKeepsItsConnections(t *testing.T) {
	testutil.FullOnly(t)
	for _, auth := range []bool{false, true} {
		t.Run(fmt.Sprint("login=", auth), func(t *testing.T) {
			servers := cluster.Cassandra{Nodes: 1, Auth: auth, CommitLogSync: "batch", Settings: slowQueue}.ForTest(t)
			config := func(connects *connectCounter) *gocql.ClusterConfig {
				cfg := gocql.NewCluster(servers.Addresses()...)
				cfg.ConnectObserver = connects
				if user, password := servers.Credentials(); auth {
					cfg.Authenticator = gocql.PasswordAuthenticator{Username: user, Password: password}
				}
				return cfg
			}
			var ourConnects, plainConnects connectCounter
			ours, err := cassandra.Connect(t.Context(), config(&ourConnects), cassandra.Config{Keyspace: "system"})
			testutil.Must(t, err)
			defer ours.Close()
			plain, err := config(&plainConnects).CreateSession()
			testutil.Must(t, err)
			defer plain.Close()
			testutil.Must(t, ours.Query(cheapQuery).Exec())
			testutil.Must(t, plain.Query(cheapQuery).Exec())
			stop := fillQueue(t, config(new(connectCounter)))
			defer stop()
			ourConnects.Store(0)
			plainConnects.Store(0)

			var failed [2]int
			var slowest [2]time.Duration
			together(2, func(i int) error {
				failed[i], slowest[i] = askRepeatedly([]*gocql.Session{ours, plain}[i])
				return nil
			})
			testutil.Figure(t, "a node with up to %.1f s in its queue: our session failed %d of %d queries and reconnected %d times; plain gocql %d and %d",
				slowest[1].Seconds(), failed[0], busyQueries, ourConnects.Load(), failed[1], plainConnects.Load())
			if slowest[1] < 4*time.Second || failed[1] > 0 {
				t.Fatal("the queue must hold the queries of plain gocql for 4 s, and for less than its Timeout")
			}
			if failed[0] > 0 || ourConnects.Load() > 0 {
				t.Error("want no failure, and no new connection")
			}
		})
	}
}

const (
	busyQueries = 15
	cheapQuery  = "SELECT key FROM system.local"
)

func askRepeatedly(session *gocql.Session) (failed int, slowest time.Duration) {
	for range busyQueries {
		began := time.Now()
		if session.Query(cheapQuery).Exec() != nil {
			failed++
		}
		slowest = max(slowest, time.Since(began))
	}
	return failed, slowest
}

// fillQueue keeps about 5 s of writes in a node's queue until stop is called.
func fillQueue(t *testing.T, cfg *gocql.ClusterConfig) (stop func()) {
	const (
		writers = 100
		write   = "INSERT INTO busy.load (k) VALUES (1)"
	)
	session, err := cfg.CreateSession()
	testutil.Must(t, err)
	for _, cql := range []string{
		"CREATE KEYSPACE IF NOT EXISTS busy WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
		"CREATE TABLE IF NOT EXISTS busy.load (k int PRIMARY KEY)",
		write,
	} {
		testutil.Must(t, session.Query(cql).Exec())
	}
	ctx, cancel := context.WithCancel(t.Context())
	var load sync.WaitGroup
	for range writers {
		load.Go(func() {
			for ctx.Err() == nil {
				_ = session.Query(write).WithContext(ctx).Exec() // The write may wait for longer than the server allows.
			}
		})
	}
	return func() {
		cancel()
		load.Wait()
		session.Close()
	}
}
