package faultproxy

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"

	"github.com/tenure-go/tenure/internal/testing/slowlink"
)

// balancerHost is the address of every Balancer. Outgoing connections take their
// ports from 127.0.0.1, so none takes a Balancer's port while it is down.
const balancerHost = "127.0.39.1"

// Balancer is a TCP load balancer on loopback, or a port-forward if it has one
// server. Unlike a [Network] it reads no frames, and clients see its own address.
// Each connection goes to the next server that accepts it.
//
// Up, Down and Address must be called from one goroutine.
type Balancer struct {
	address string
	stop    func() // nil while it is down

	mu      sync.Mutex
	servers []string
	next    int
	connect slowlink.Dial
}

// NewBalancer starts a Balancer before servers, given as host:port. The caller must
// call Down.
func NewBalancer(servers ...string) (*Balancer, error) {
	b := &Balancer{address: net.JoinHostPort(balancerHost, "0"), connect: new(net.Dialer).DialContext}
	b.SetServers(servers...)
	if err := b.Up(); err != nil {
		return nil, err
	}
	return b, nil
}

// Address returns the host:port that clients connect to. It never changes.
func (b *Balancer) Address() string { return b.address }

// SetServers replaces the servers of new connections.
func (b *Balancer) SetServers(servers ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.servers = slices.Clone(servers)
}

// SetLink routes new connections through a link.
func (b *Balancer) SetLink(link *slowlink.Link) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.connect = link.Dialer(b.connect)
}

// Up accepts connections again after Down.
func (b *Balancer) Up() error {
	listener, err := net.Listen("tcp", b.address)
	if err != nil {
		return fmt.Errorf("faultproxy: start a balancer: %w", err)
	}
	b.address = listener.Addr().String()
	ctx, cancel := context.WithCancel(context.Background())
	var tasks sync.WaitGroup
	tasks.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			tasks.Go(func() { b.serve(ctx, client) })
		}
	})
	b.stop = func() {
		_ = listener.Close()
		cancel()
		tasks.Wait()
	}
	return nil
}

// Down closes all connections, refuses new ones, and waits for every goroutine.
func (b *Balancer) Down() {
	if b.stop != nil {
		b.stop()
		b.stop = nil
	}
}

// serve connects a client to a server until either closes or ctx ends.
func (b *Balancer) serve(ctx context.Context, client net.Conn) {
	defer client.Close()
	server := b.dial(ctx)
	if server == nil {
		return
	}
	closeBoth := func() {
		_ = client.Close()
		_ = server.Close()
	}
	unregister := context.AfterFunc(ctx, closeBoth)
	defer unregister()
	var directions sync.WaitGroup
	for to, from := range map[net.Conn]net.Conn{client: server, server: client} {
		directions.Go(func() {
			defer closeBoth()
			_, _ = io.Copy(to, from)
		})
	}
	directions.Wait()
}

// dial returns nil if no server accepts a connection.
func (b *Balancer) dial(ctx context.Context) net.Conn {
	b.mu.Lock()
	servers := b.servers
	connect := b.connect
	first := b.next
	b.next++
	b.mu.Unlock()
	for i := range servers {
		conn, err := connect(ctx, "tcp", servers[(first+i)%len(servers)])
		if err == nil {
			return conn
		}
	}
	return nil
}
