package kclient

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// progressOptions returns the options that make each connection of the user's dialer a progressConn.
func progressOptions(users []kgo.Opt) ([]kgo.Opt, error) {
	quiet := []kgo.Opt{kgo.WithHooks(wrapMechanisms{}), kgo.WithLogger(nil), kgo.DisableClientMetrics()}
	probe, err := kgo.NewClient(append(ConnectionOptions(users), quiet...)...) // It never connects.
	if err != nil {
		return nil, err
	}
	defer probe.Close()
	dial := probe.OptValue(kgo.Dialer).(dialFunc)
	return []kgo.Opt{
		kgo.DialTLSConfig(nil), // dial includes TLS.
		kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &progressConn{Conn: conn}, nil
		}),
	}, nil
}

// progressConn extends kgo's deadlines for large messages. kgo gives a whole request or response a fixed time, so a record batch
// that needs longer on a slow link would fail at every attempt. The context of a request still ends it.
type progressConn struct {
	net.Conn

	mu sync.Mutex
	// These are not positive without a deadline, or after a cancellation.
	readTimeout, writeTimeout time.Duration
}

// bytesPerWriteTimeout is the part of a request that must be written within one timeout. A write shows no progress, and TLS
// cannot continue one that has timed out.
const bytesPerWriteTimeout = 16 << 10

func (c *progressConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *progressConn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readTimeout = time.Until(t)
	return c.Conn.SetReadDeadline(t)
}

func (c *progressConn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writeTimeout = time.Until(t)
	return c.Conn.SetWriteDeadline(t)
}

// Read restarts the timeout when data has arrived.
func (c *progressConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	if n > 0 && c.readTimeout > 0 {
		_ = c.Conn.SetReadDeadline(time.Now().Add(c.readTimeout)) // If it fails, so does the next read.
	}
	return n, err
}

func (c *progressConn) Write(request []byte) (int, error) {
	c.mu.Lock()
	if parts := len(request) / bytesPerWriteTimeout; parts > 1 && c.writeTimeout > 0 {
		_ = c.Conn.SetWriteDeadline(time.Now().Add(time.Duration(parts) * c.writeTimeout))
	}
	c.mu.Unlock()
	return c.Conn.Write(request)
}
