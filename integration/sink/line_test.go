//go:build linux

package sink_test

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// line is a worker's network. While it is cut nothing leaves the process, and nobody is
// told; then its connections end.
type line struct {
	mu     sync.Mutex
	dead   bool
	stop   byte // the process stops itself before it sends such a request to Cassandra; 0: never
	dialer testutil.Dialer
}

func (l *line) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	l.mu.Lock()
	dead := l.dead
	l.mu.Unlock()
	if dead {
		time.Sleep(100 * time.Millisecond)
		return nil, errors.New("the network is cut")
	}
	c, err := l.dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &lineConn{Conn: c, l: l}, nil
}

// stopAt makes the process stop itself before its next request of a kind.
func (l *line) stopAt(opcode byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stop = opcode
}

func (l *line) cut(dead bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dead = dead
	if !dead {
		l.dialer.Disconnect()
	}
}

type lineConn struct {
	net.Conn
	l *line
}

// Opcodes of CQL's native protocol.
const (
	opExecute = 0x0a
	opBatch   = 0x0d
)

// sends reports whether one of the frames is a request of a kind.
func sends(frames []byte, opcode byte) bool {
	for len(frames) >= 9 && frames[0] == 4 {
		if frames[4] == opcode {
			return true
		}
		n := 9 + int(binary.BigEndian.Uint32(frames[5:]))
		if n > len(frames) {
			break
		}
		frames = frames[n:]
	}
	return false
}

func (c *lineConn) Write(b []byte) (int, error) {
	c.l.mu.Lock()
	dead, stop := c.l.dead, c.l.stop != 0 && sends(b, c.l.stop)
	if stop {
		c.l.stop = 0
	}
	c.l.mu.Unlock()
	if stop { // what is sent thereafter is late
		_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
	}
	if dead {
		return len(b), nil
	}
	return c.Conn.Write(b)
}
