package cassandra

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// largeFrame is the size from which a stallingNetwork can stall a frame.
const largeFrame = 10_000

// stallingNetwork is a Dialer whose next large frame times out in the middle.
type stallingNetwork struct {
	fake *cqlfake.Cluster

	stallWrite   atomic.Bool
	readTimeouts atomic.Int32 // How many reads of large responses are still to time out.
	bytesBehind  atomic.Int64 // What was written or read behind half a frame.
}

func (n *stallingNetwork) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := n.fake.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &stallingConn{Conn: conn, network: n}, nil
}

type stallingConn struct {
	net.Conn
	network  *stallingNetwork
	cutWrite atomic.Bool
	cutRead  bool // Only the driver's reader uses it.
}

func (c *stallingConn) Write(p []byte) (int, error) {
	if len(p) > largeFrame && c.network.stallWrite.Swap(false) {
		n, _ := c.Conn.Write(p[:len(p)/2])
		time.Sleep(time.Second)
		c.cutWrite.Store(true)
		return n, os.ErrDeadlineExceeded
	}
	n, err := c.Conn.Write(p)
	if c.cutWrite.Load() {
		c.network.bytesBehind.Add(int64(n))
	}
	return n, err
}

// Read gets a large buffer only for the body of a large response. The driver reads headers through a small one.
func (c *stallingConn) Read(p []byte) (int, error) {
	if len(p) > largeFrame {
		c.cutRead = c.network.readTimeouts.Add(-1) >= 0
		if c.cutRead {
			return 0, os.ErrDeadlineExceeded
		}
	}
	n, err := c.Conn.Read(p)
	if c.cutRead {
		c.network.bytesBehind.Add(int64(n))
	}
	return n, err
}

const insertBlob = "INSERT INTO app.blobs (k, v) VALUES (?, ?)"

func blobOf(k int) []byte { return bytes.Repeat([]byte{byte(k)}, 10*largeFrame) }

// withStallingNetwork runs a test on a session that has one connection for queries. Row 0 exists.
func withStallingNetwork(t *testing.T, test func(*testing.T, *stallingNetwork, *gocql.Session)) {
	testutil.Bubble(t, func(t *testing.T) {
		network := &stallingNetwork{fake: cqlfake.Start(t, cqlfake.Options{})}
		cluster := network.fake.ClusterConfig()
		cluster.Dialer = network
		cluster.NumConns = 1
		cluster.WriteCoalesceWaitTime = gocql.NewCluster().WriteCoalesceWaitTime
		cluster.Logger = log.New(io.Discard, "", 0)
		s, err := Connect(t.Context(), cluster, testConfig())
		testutil.Must(t, err)
		t.Cleanup(s.Close)
		execute(t, s, "CREATE KEYSPACE app WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
		execute(t, s, "CREATE TABLE app.blobs (k int PRIMARY KEY, v blob)")
		testutil.Must(t, s.Query(insertBlob, 0, blobOf(0)).Exec())
		test(t, network, s)
	})
}

func readBlob(s *gocql.Session, k int) error {
	var blob []byte
	if err := s.Query("SELECT v FROM app.blobs WHERE k = ?", k).Scan(&blob); err != nil {
		return err
	}
	if !bytes.Equal(blob, blobOf(k)) {
		return fmt.Errorf("row %d has another value than was written", k)
	}
	return nil
}

func TestNothingIsSentBehindHalfARequest(t *testing.T) {
	withStallingNetwork(t, func(t *testing.T, network *stallingNetwork, s *gocql.Session) {
		network.stallWrite.Store(true)
		var inserts sync.WaitGroup
		for k := 1; k <= 3; k++ {
			inserts.Go(func() {
				if err := testutil.Poll(time.Minute, s.Query(insertBlob, k, blobOf(k)).Exec); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(10 * time.Millisecond)
		}
		inserts.Wait()
		if n := network.bytesBehind.Load(); n > 0 || network.stallWrite.Load() {
			t.Errorf("%d bytes were sent behind half a request; a write has timed out: %v", n, !network.stallWrite.Load())
		}
		for k := range 4 {
			testutil.Must(t, readBlob(s, k))
		}
	})
}

func TestNothingIsReadBehindHalfAResponse(t *testing.T) {
	withStallingNetwork(t, func(t *testing.T, network *stallingNetwork, s *gocql.Session) {
		network.readTimeouts.Store(1000)
		if err := readBlob(s, 0); err == nil {
			t.Fatal("the response has not timed out")
		}
		synctest.Wait()
		network.readTimeouts.Store(0)
		testutil.Await(t, time.Minute, func() error { return readBlob(s, 0) })
		if n := network.bytesBehind.Load(); n > 0 {
			t.Errorf("%d bytes of a row were read as further responses", n)
		}
	})
}

// On a slow link, the driver continues a response after a timeout.
func TestSlowResponseKeepsItsConnection(t *testing.T) {
	withStallingNetwork(t, func(t *testing.T, network *stallingNetwork, s *gocql.Session) {
		network.readTimeouts.Store(2)
		testutil.Must(t, readBlob(s, 0))
		testutil.Must(t, readBlob(s, 0))
	})
}
