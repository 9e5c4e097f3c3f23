package cqlclient

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// maxSilence returns how long a connection through a proxy may receive nothing after a write. A slow query does not reach this
// limit: the server answers the driver's heartbeat first, or the query has timed out. The defaults give 7 s, or 13 s with the fork.
func maxSilence(heartbeat, queryTimeout time.Duration) time.Duration {
	const shortest, margin = 5 * time.Second, 2 * time.Second
	expected := heartbeat
	if queryTimeout > 0 {
		expected = min(heartbeat, queryTimeout)
	}
	return max(expected, shortest) + margin
}

// watchedConn closes a half-open connection, such as one that a load balancer has dropped without a reset. gocql closes it
// only after six failed heartbeats, which take 96 s by default. Behind a proxy, all connections can fail at once.
type watchedConn struct {
	net.Conn
	limit   time.Duration
	proxied func() bool // false once the session has reached a node directly
	// silent is 0 if the last write was followed by a read. Otherwise it is 1 plus the checks since that write. A pause of
	// this process counts as one check.
	silent atomic.Int32

	mu    sync.Mutex
	timer *time.Timer // nil after Close
}

// watch wraps conn. The checks start after connectTimeout, because gocql sends no heartbeat during the handshake and
// authentication.
func watch(conn net.Conn, connectTimeout, limit time.Duration, proxied func() bool) net.Conn {
	c := &watchedConn{Conn: conn, limit: limit, proxied: proxied}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timer = time.AfterFunc(connectTimeout, c.check)
	return c
}

func (c *watchedConn) Write(p []byte) (int, error) {
	c.silent.CompareAndSwap(0, 1)
	return c.Conn.Write(p)
}

func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.silent.Store(0)
	}
	return n, err
}

func (c *watchedConn) Close() error {
	c.mu.Lock()
	if c.timer != nil {
		c.timer.Stop()
		c.timer = nil
	}
	c.mu.Unlock()
	return c.Conn.Close()
}

func (c *watchedConn) check() {
	if !c.proxied() {
		return
	}
	silent := c.silent.Load()
	if time.Duration(silent)*time.Second > c.limit {
		_ = c.Close() // gocql dials again.
		return
	}
	if silent > 0 {
		c.silent.CompareAndSwap(silent, silent+1)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer != nil {
		c.timer.Reset(time.Second)
	}
}
