package cqldriver_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// stuckDialer makes connections whose Close waits for the end of the test. The session's Close then hangs as in a deadlock.
type stuckDialer struct {
	fake  *cqlfake.Cluster
	ended <-chan struct{}
}

func (d stuckDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := d.fake.DialContext(ctx, network, address)
	return stuckConn{conn, d.ended}, err
}

type stuckConn struct {
	net.Conn
	ended <-chan struct{}
}

func (c stuckConn) Close() error {
	<-c.ended
	return c.Conn.Close()
}

func TestCloseLeavesAStuckSession(t *testing.T) {
	for limit, want := range map[time.Duration]time.Duration{0: 0, time.Millisecond: time.Millisecond, time.Hour: time.Second} {
		testutil.Bubble(t, func(t *testing.T) {
			fake := cqlfake.Start(t, cqlfake.Options{})
			cluster := fake.ClusterConfig()
			cluster.ProtoVersion = 4 // Its discovery would close a connection.
			cluster.Dialer = stuckDialer{fake, t.Context().Done()}
			session, err := cluster.CreateSession()
			testutil.Must(t, err)
			time.Sleep(time.Millisecond) // Package cqlfake explains this wait.
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			began := time.Now()
			cqldriver.Close(ctx, session)
			if took := time.Since(began); took != want || session.Closed() {
				t.Errorf("with a limit of %v, Close took %v, want %v", limit, took, want)
			}
		})
	}
}
