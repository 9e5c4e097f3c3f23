package recoverysweep

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/slowlink"
)

const usualRoundTrip = 500 * time.Microsecond

// A network is the link from one member to Cassandra. It is a gocql.Dialer, and counts the member's requests.
type network struct {
	link     *slowlink.Link
	dial     slowlink.Dial
	requests atomic.Int64
}

func newNetwork(t *testing.T, s *servers) *network {
	link := slowlink.New(t, slowlink.Config{RoundTrip: usualRoundTrip})
	return &network{link: link, dial: link.Dialer(s.DialContext)}
}

func (n *network) slowDown(delay time.Duration) (restore func()) {
	n.link.SetRoundTrip(usualRoundTrip + delay)
	return func() { n.link.SetRoundTrip(usualRoundTrip) }
}

func (n *network) DialContext(ctx context.Context, kind, address string) (net.Conn, error) {
	server, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	conn, err := n.dial(ctx, kind, address)
	if err != nil {
		return nil, err
	}
	return &countingConn{conn, net.TCPAddrFromAddrPort(server), &n.requests}, nil
}

type countingConn struct {
	net.Conn
	server   *net.TCPAddr
	requests *atomic.Int64
}

// RemoteAddr returns the type that gocql requires.
func (c *countingConn) RemoteAddr() net.Addr { return c.server }

// Write gets one frame at a time. It does not count heartbeats, which would raise the usual rate and so hide retries.
func (c *countingConn) Write(frame []byte) (int, error) {
	const (
		opcodeOffset  = 4
		optionsOpcode = 5
	)
	if frame[opcodeOffset] != optionsOpcode {
		c.requests.Add(1)
	}
	return c.Conn.Write(frame)
}
