package cqlclient

import (
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"
)

// wholeFrameConn closes a connection on which a frame may have been cut short. Protocol 4 has no checksums, so the peer would take
// the bytes that follow for the rest of that frame.
//
//   - After a write has timed out, gocql and its fork send the frames that were waiting, and only then close the connection. The
//     server completes the cut request with their bytes, and stores those as its values and its timestamp.
//   - After the body of a response has timed out, gocql keeps the connection, and reads the rest of the body as further responses.
type wholeFrameConn struct {
	net.Conn
	broken     atomic.Bool
	readFailed atomic.Bool // The last Read has returned an error.
}

var errPartialFrame = errors.New("the connection was closed, because a frame on it was incomplete")

func (c *wholeFrameConn) Write(p []byte) (int, error) {
	if c.broken.Load() {
		return 0, errPartialFrame
	}
	n, err := c.Conn.Write(p)
	if err != nil {
		c.abort()
	}
	return n, err
}

func (c *wholeFrameConn) Read(p []byte) (int, error) {
	if c.broken.Load() {
		return 0, errPartialFrame
	}
	n, err := c.Conn.Read(p)
	c.readFailed.Store(err != nil)
	return n, err
}

// SetReadDeadline detects a response that the driver has abandoned. The driver sets a new deadline to continue a frame after a
// timeout, and clears the deadline to wait for the next frame.
func (c *wholeFrameConn) SetReadDeadline(deadline time.Time) error {
	if deadline.IsZero() && c.readFailed.Load() {
		c.abort()
	}
	return c.Conn.SetReadDeadline(deadline)
}

// abort closes the connection. It skips the closing alert of TLS, which would wait 5 s for a full socket.
func (c *wholeFrameConn) abort() {
	c.broken.Store(true)
	socket := c.Conn
	if secured, ok := socket.(*tls.Conn); ok {
		socket = secured.NetConn()
	}
	_ = socket.Close() // The driver dials again.
}
