package testutil

import (
	"context"
	"net"
	"sync"
	"time"
)

// A Dialer makes connections that a test can close. Unlike a proxy, it works with TLS. It implements gocql.Dialer, and its zero
// value is ready to use.
type Dialer struct {
	Timeout time.Duration // Of one dial. Zero means no limit.

	mu      sync.Mutex
	conns   []net.Conn
	refusal error
}

// DialContext connects to an address, unless the Dialer is cut.
func (d *Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: d.Timeout}
	conn, err := dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.refusal != nil {
		_ = conn.Close()
		return nil, d.refusal
	}
	d.conns = append(d.conns, conn)
	return conn, nil
}

// Disconnect closes the connections made so far.
func (d *Dialer) Disconnect() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, conn := range d.conns {
		_ = conn.Close()
	}
	d.conns = nil
}

// Cut closes the connections, and makes dials fail with refusal until heal is called.
func (d *Dialer) Cut(refusal error) (heal func()) {
	d.setRefusal(refusal)
	d.Disconnect()
	return func() { d.setRefusal(nil) }
}

func (d *Dialer) setRefusal(refusal error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.refusal = refusal
}
