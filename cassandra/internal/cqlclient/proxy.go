package cqlclient

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
)

// gocql keeps a contact point only until it next reads the ring, as after a lost connection. It then dials the addresses
// that the nodes advertise. A process that reaches the cluster only through a port-forward or a load balancer would never
// connect again. So a proxyDialer connects to a contact point in place of a node, under these rules:
//
//  1. No node has ever been reached at its own address. Once one is, the redirected connections are closed.
//  2. The contact point leads to the node's data centre, because LOCAL_SERIAL and LOCAL_QUORUM depend on the coordinator.
//  3. The user has no AddressTranslator. One that was written for DisableInitialHostLookup need not know the nodes, so it
//     does not count for those that it leaves unchanged.
//
// A redirected connection can lead to any node, so a request with Route.Direct does not use it.
//
// An address translator could redirect connections too. But the dialer also follows a proxy or a node that moves, and it
// changes nothing for a cluster whose nodes can be reached.

const (
	// redirectDelay is how long a node's own address may stay silent before a contact point is tried, and between such attempts.
	redirectDelay = time.Second
	// maxRemembered bounds the contact points, and the redirected connections of one node.
	maxRemembered = 16
)

// proxyDialer is a session's HostDialer. It is also its HostFilter, because only a filter sees every node before it is dialed.
type proxyDialer struct {
	base       *baseDialer
	sessions   dialedSessions
	filter     gocql.HostFilter // the user's; may be nil
	userChange *userChange      // nil without an AuthProvider
	// partialRing is set if the driver may not have listed all data centres, and requests must stay in one.
	partialRing  bool
	forcedLookup bool          // see Policy
	heartbeat    time.Duration // the driver's interval
	uploadsEnd   sync.Map      // by address: the time.Time by which the last large frame has arrived or timed out

	mu           sync.Mutex
	contacts     []contact       // those that have been reached, the latest first
	firstNode    *gocql.HostInfo // the node behind the contact point that the session was opened with
	severalNodes bool            // the cluster may have another node
	dataCenters  map[string]bool
	direct       bool                  // a node has been reached at its own address
	redirected   map[string][]net.Conn // by host id

	passedAtProxy    string // the id of the last node that the filter has accepted at another address than its own
	filterListsProxy bool   // the filter has then rejected that node
}

type contact struct {
	host       *gocql.HostInfo
	dataCenter string // of the node behind it; empty if unknown
}

// isContactPoint reports whether gocql knows only the address of a host.
func isContactPoint(host *gocql.HostInfo) bool { return host.DataCenter() == "" }

// hasOwnAddress reports whether gocql dials a node at an address that the node advertises.
func hasOwnAddress(node *gocql.HostInfo) bool {
	own := []net.IP{node.RPCAddress(), node.BroadcastAddress(), node.ListenAddress(), node.Peer(), node.PreferredIP()}
	return slices.ContainsFunc(own, node.ConnectAddress().Equal)
}

func (d *proxyDialer) noteNode(node *gocql.HostInfo) {
	d.mu.Lock()
	if d.firstNode == nil {
		d.firstNode = node
		if len(d.contacts) > 0 { // The fork knows even this node only by its own address.
			d.contacts[0].dataCenter = node.DataCenter()
		}
	}
	d.severalNodes = d.severalNodes || node.HostID() != d.firstNode.HostID()
	d.dataCenters[node.DataCenter()] = true
	i := d.contactAt(cqldriver.Address(node))
	if i >= 0 {
		d.contacts[i].dataCenter = node.DataCenter()
	}
	d.mu.Unlock()
	if i >= 0 {
		d.noteReached(node)
	}
}

func (d *proxyDialer) firstDataCenter() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.firstNode == nil {
		return ""
	}
	return d.firstNode.DataCenter()
}

// contactAt returns the index of a contact point, or -1. The caller holds d.mu.
func (d *proxyDialer) contactAt(address string) int {
	return slices.IndexFunc(d.contacts, func(c contact) bool { return cqldriver.Address(c.host) == address })
}

// noteReached records that a host's address has accepted a connection.
func (d *proxyDialer) noteReached(host *gocql.HostInfo) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case isContactPoint(host):
		reached := contact{host: host}
		if i := d.contactAt(cqldriver.Address(host)); i >= 0 {
			reached = d.contacts[i]
			d.contacts = slices.Delete(d.contacts, i, i+1)
		}
		d.contacts = prepend(d.contacts, reached)
	case hasOwnAddress(host):
		d.direct = true
		for id, conns := range d.redirected {
			for _, conn := range conns {
				go conn.Close() // gocql dials again. Closing a TLS connection can block.
			}
			delete(d.redirected, id)
		}
	}
}

func prepend[T any](list []T, latest T) []T {
	return slices.Insert(list[:min(len(list), maxRemembered-1)], 0, latest)
}

// substitutes returns the contact points that may be dialed in place of a host.
func (d *proxyDialer) substitutes(host *gocql.HostInfo) (hosts []*gocql.HostInfo) {
	d.mu.Lock()
	defer d.mu.Unlock()
	translated := d.base.config().AddressTranslator != nil && !(d.forcedLookup && hasOwnAddress(host))
	if d.direct || isContactPoint(host) || translated {
		return nil
	}
	oneDataCenter := len(d.dataCenters) == 1 && !d.partialRing
	for _, c := range d.contacts {
		sameDataCenter := oneDataCenter || c.dataCenter == host.DataCenter()
		if sameDataCenter && cqldriver.Address(c.host) != cqldriver.Address(host) {
			hosts = append(hosts, c.host)
		}
	}
	return hosts
}

type dialResult struct {
	host *gocql.DialedHost
	err  error
}

// DialHost implements [gocql.HostDialer].
func (d *proxyDialer) DialHost(ctx context.Context, host *gocql.HostInfo) (*gocql.DialedHost, error) {
	d.sessions.noteDial(ctx)
	if err := cqldriver.Translate(host, d.base.config().AddressTranslator); err != nil {
		return nil, err
	}
	if d.isProxyOnly(host) {
		if dialed := d.redirect(ctx, host); dialed != nil {
			return dialed, nil
		}
		return nil, fmt.Errorf("no contact point accepts a connection for node %s", host.ConnectAddress())
	}
	if len(d.substitutes(host)) == 0 {
		return d.dial(ctx, host)
	}
	own := make(chan dialResult)
	returned := make(chan struct{})
	defer close(returned)
	go func() { // It continues after a redirect, because a late success shows that the nodes can be reached.
		dialed, err := d.dial(ctx, host)
		select {
		case own <- dialResult{dialed, err}:
		case <-returned:
			if err == nil {
				dialed.Conn.Close()
			}
		}
	}()
	for {
		var result dialResult
		select {
		case result = <-own:
			if result.err == nil {
				return result.host, nil
			}
		case <-time.After(redirectDelay): // A firewall drops the packets.
		}
		if dialed := d.redirect(ctx, host); dialed != nil {
			return dialed, nil
		}
		if result.err != nil {
			return nil, result.err
		}
	}
}

func (d *proxyDialer) dial(ctx context.Context, host *gocql.HostInfo) (*gocql.DialedHost, error) {
	dialed, err := d.base.DialHost(ctx, host)
	if err != nil {
		return nil, err
	}
	dialed.Conn = &wholeFrameConn{Conn: dialed.Conn}
	dialed.DisableCoalesce = true // A wrapped connection has no writev, so coalescing would only add its wait.
	d.noteReached(host)
	d.userChange.noteConn(host, dialed.Conn)
	dialed.Conn = d.watch(dialed.Conn, host)
	return dialed, nil
}

// redirect connects to a contact point in place of a node. It returns nil if it cannot.
func (d *proxyDialer) redirect(ctx context.Context, node *gocql.HostInfo) *gocql.DialedHost {
	for _, substitute := range d.substitutes(node) {
		dialed, err := d.dial(ctx, substitute)
		if err != nil {
			continue
		}
		if d.noteRedirected(node, dialed.Conn) {
			return dialed
		}
		dialed.Conn.Close()
		break
	}
	return nil
}

// noteRedirected records a connection. It returns false if a node has been reached directly in the meantime.
func (d *proxyDialer) noteRedirected(node *gocql.HostInfo, conn net.Conn) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.direct {
		d.redirected[node.HostID()] = prepend(d.redirected[node.HostID()], conn)
	}
	return !d.direct
}

// isRedirected reports whether a host's connections may lead to another node. d may be nil.
func (d *proxyDialer) isRedirected(hostID string) bool {
	if d == nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.severalNodes && len(d.redirected[hostID]) > 0
}
