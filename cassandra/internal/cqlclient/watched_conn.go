package cqlclient

import (
	"cmp"
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
)

const (
	// largeFrame is the size from which a request can keep the heartbeat waiting for seconds on a thin link.
	largeFrame = 32 << 10
	// maxUploadTime replaces the driver's Timeout if that is disabled.
	maxUploadTime = time.Minute
)

// watchedConn applies the rules of silence.go to a connection. gocql dials again when it is closed.
type watchedConn struct {
	net.Conn
	dialer    *proxyDialer
	host      *gocql.HostInfo
	limits    silenceLimits
	stopTicks context.CancelFunc

	mu    sync.Mutex
	state silence
}

// watch wraps a connection to a host.
func (d *proxyDialer) watch(conn net.Conn, host *gocql.HostInfo) net.Conn {
	timeout := d.base.config().Timeout
	limits := silenceLimits{
		afterWrite: maxSilence(d.heartbeat, timeout),
		afterRead:  d.heartbeat + silenceMargin,
		forUpload:  cmp.Or(timeout, maxUploadTime) + silenceMargin,
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := &watchedConn{Conn: conn, dialer: d, host: host, limits: limits, stopTicks: cancel}
	c.scheduleTick(ctx)
	return c
}

// mayBeUploading reports whether a large frame may still be on its way to a host. d may be nil.
func (d *proxyDialer) mayBeUploading(host *gocql.HostInfo) bool {
	if d == nil {
		return false
	}
	end, found := d.uploadsEnd.Load(cqldriver.Address(host))
	return found && time.Now().Before(end.(time.Time))
}

func (c *watchedConn) record(event silenceEvent) silencePhase {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state = c.state.next(event, c.limits)
	return c.state.phase
}

func (c *watchedConn) Write(p []byte) (int, error) {
	switch {
	case len(p) > opcodeOffset && p[opcodeOffset] == opcodeAuthResponse:
		c.record(eventLogin)
	case len(p) >= largeFrame:
		c.dialer.uploadsEnd.Store(cqldriver.Address(c.host), time.Now().Add(c.limits.forUpload))
		c.record(eventLargeWrite)
	default:
		c.record(eventWrite)
	}
	return c.Conn.Write(p)
}

func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.record(eventRead)
	}
	return n, err
}

func (c *watchedConn) Close() error {
	c.stopTicks()
	return c.Conn.Close()
}

// scheduleTick runs the next tick, unless the connection is closed by then. No tick passes during a probe.
func (c *watchedConn) scheduleTick(ctx context.Context) {
	time.AfterFunc(tick, func() {
		if ctx.Err() != nil {
			return
		}
		switch c.record(eventTick) {
		case phaseProbing:
			c.record(c.probe(ctx))
		case phaseBroken:
			_ = c.Close()
		}
		c.scheduleTick(ctx)
	})
}

// The header of a frame of protocol 4 has the opcode, and ends with the length of the body.
const (
	opcodeOffset       = 4
	lengthOffset       = 5
	headerBytes        = 9
	opcodeAuthResponse = 0x0f
)

// Cassandra answers a new connection outside its queue until it has received STARTUP. OPTIONS then waits in the queue like any
// other request. A node that requires a login answers it with an error, which serves as well.
const (
	startupFrame = "\x04\x00\x00\x00\x01\x00\x00\x00\x16" + "\x00\x01" + "\x00\x0bCQL_VERSION" + "\x00\x053.0.0"
	optionsFrame = "\x04\x00\x00\x00\x05\x00\x00\x00\x00"
)

// probe asks the same address over a new connection. Its limit is above ConnectTimeout, so that a dial can fail by itself.
func (c *watchedConn) probe(ctx context.Context) silenceEvent {
	ctx, cancel := context.WithTimeout(ctx, c.dialer.base.config().ConnectTimeout+c.limits.afterWrite)
	defer cancel()
	dialed, err := c.dialer.base.DialHost(ctx, c.host)
	if isDialFailure(err) && ctx.Err() == nil {
		return eventProbeConclusive
	}
	if err != nil {
		return eventProbeInconclusive
	}
	defer dialed.Conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = dialed.Conn.Close() })
	defer stop()
	if exchange(dialed.Conn, startupFrame) != nil || exchange(dialed.Conn, optionsFrame) != nil {
		return eventProbeInconclusive
	}
	return eventProbeConclusive
}

// exchange sends a frame, and discards the answer.
func exchange(conn net.Conn, frame string) error {
	if _, err := io.WriteString(conn, frame); err != nil {
		return err
	}
	header := make([]byte, headerBytes)
	if _, err := io.ReadFull(conn, header); err != nil {
		return err
	}
	_, err := io.CopyN(io.Discard, conn, int64(binary.BigEndian.Uint32(header[lengthOffset:])))
	return err
}
