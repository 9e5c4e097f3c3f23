// Package slowlink is a proxy for tests, which gives the connections of a dialer a delay and a shared bandwidth. It works in
// virtual time too.
package slowlink

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
)

// Config describes a link.
type Config struct {
	RoundTrip time.Duration
	// Rate is the bandwidth of each direction in bytes a second. 0 is unlimited.
	Rate int
	// SingleQueue makes data wait behind all earlier data of any connection, as in a router with a large buffer. Otherwise the
	// connections take turns.
	SingleQueue bool
}

// Dial is the type of kgo.Dialer's argument.
type Dial = func(ctx context.Context, network, address string) (net.Conn, error)

// Link is safe for concurrent use.
type Link struct {
	cfg       Config
	ctx       context.Context
	running   sync.WaitGroup
	roundTrip atomic.Int64
	rate      atomic.Int64
	dials     atomic.Int64
	up, down  direction
}

// New returns a Link that closes its connections at the end of the test. Create it before its clients.
func New(t testing.TB, cfg Config) *Link {
	ctx, cancel := context.WithCancel(context.Background())
	l := &Link{cfg: cfg, ctx: ctx}
	l.SetRoundTrip(cfg.RoundTrip)
	l.SetRate(cfg.Rate)
	t.Cleanup(func() {
		cancel()
		l.running.Wait()
	})
	return l
}

// SetRoundTrip replaces Config.RoundTrip. Data that is on its way can still have the former delay, and keeps its order.
func (l *Link) SetRoundTrip(d time.Duration) { l.roundTrip.Store(int64(d)) }

func (l *Link) currentRoundTrip() time.Duration { return time.Duration(l.roundTrip.Load()) }

// SetRate replaces Config.Rate.
func (l *Link) SetRate(rate int) { l.rate.Store(int64(rate)) }

// Connections returns how many connections have been opened.
func (l *Link) Connections() int { return int(l.dials.Load()) }

// Sent returns the bytes that the link has carried to the servers.
func (l *Link) Sent() int64 { return l.up.bytes.Load() }

// Received returns the bytes that the link has carried to the clients.
func (l *Link) Received() int64 { return l.down.bytes.Load() }

// Dialer routes the connections of dial through the link. Connecting takes one round trip.
func (l *Link) Dialer(dial Dial) Dial {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if err := retry.Sleep(ctx, l.currentRoundTrip()); err != nil {
			return nil, err
		}
		server, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		l.dials.Add(1)
		client, proxy := net.Pipe()
		l.forward(&l.up, proxy, server)
		l.forward(&l.down, server, proxy)
		return client, nil
	}
}

const (
	packetBytes = 8 << 10
	// bufferedPackets is the size of a socket's buffer. As with TCP, a write returns long before its data has arrived.
	bufferedPackets = 512
)

type packet struct {
	data []byte
	at   time.Time // When it has left the previous stage.
}

// forward copies one direction of a connection in three stages. Data that was written before a close still arrives.
func (l *Link) forward(d *direction, from, to net.Conn) {
	ctx, cancel := context.WithCancel(l.ctx)
	context.AfterFunc(ctx, func() { _ = to.Close() })
	buffered := make(chan packet, bufferedPackets)
	transmitted := make(chan packet, bufferedPackets)
	l.running.Go(func() { read(ctx, from, buffered) })
	l.running.Go(func() { l.transmit(ctx, d, buffered, transmitted) })
	l.running.Go(func() {
		defer cancel()
		l.deliver(ctx, d, transmitted, to)
	})
}

func read(ctx context.Context, from net.Conn, out chan<- packet) {
	defer close(out)
	buffer := make([]byte, packetBytes)
	for {
		n, err := from.Read(buffer)
		if err != nil || !send(ctx, out, packet{bytes.Clone(buffer[:n]), time.Now()}) {
			return
		}
	}
}

// transmit computes its times from the packets, so that a sleep that ends late does not lower the rate.
func (l *Link) transmit(ctx context.Context, d *direction, in <-chan packet, out chan<- packet) {
	defer close(out)
	for p := range in {
		p.at = d.reserve(p, l.rate.Load())
		if !l.cfg.SingleQueue && !sleepUntil(ctx, p.at) || !send(ctx, out, p) {
			return
		}
	}
}

func (l *Link) deliver(ctx context.Context, d *direction, in <-chan packet, to net.Conn) {
	for p := range in {
		if !sleepUntil(ctx, p.at.Add(l.currentRoundTrip()/2)) {
			return
		}
		d.bytes.Add(int64(len(p.data)))
		if _, err := to.Write(p.data); err != nil {
			return
		}
	}
}

func send(ctx context.Context, out chan<- packet, p packet) bool {
	select {
	case out <- p:
		return true
	case <-ctx.Done():
		return false
	}
}

func sleepUntil(ctx context.Context, t time.Time) bool {
	wait := time.Until(t)
	return wait <= 0 || retry.Sleep(ctx, wait) == nil
}

// direction is shared by all connections.
type direction struct {
	bytes atomic.Int64

	mu        sync.Mutex
	busyUntil time.Time
}

// reserve returns when the link will have transmitted p.
func (d *direction) reserve(p packet, rate int64) time.Time {
	if rate == 0 {
		return p.at
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.busyUntil.Before(p.at) {
		d.busyUntil = p.at
	}
	d.busyUntil = d.busyUntil.Add(time.Duration(len(p.data)) * time.Second / time.Duration(rate))
	return d.busyUntil
}
