package cqlclient

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/gocql/gocql"
)

// Init implements [gocql.HostSelectionPolicy]. The other event methods also notify the user's policy.
func (p *Policy) Init(s *gocql.Session) {
	p.session = s
	if p.dialer != nil {
		p.register(s)
		p.dialer.base.adopt(s)
		p.dialer.base.watchFiles(p.failures.onRefusal, s.Closed)
	}
}

// user returns the user's policy, and initializes it at the first event. A token-aware policy panics at its second Init, so
// a session that reaches no node must leave it untouched for the caller's next attempt.
func (p *Policy) user() gocql.HostSelectionPolicy {
	p.userInit.Do(func() {
		defer func() { p.userPanic = recover() }() // The first event can come from one of gocql's goroutines.
		p.HostSelectionPolicy.Init(p.session)
	})
	return p.HostSelectionPolicy
}

func (p *Policy) SetPartitioner(name string) {
	p.mu.Lock()
	p.partitioner = name
	p.invalidateRings()
	p.mu.Unlock()
	p.user().SetPartitioner(name)
}

func (p *Policy) KeyspaceChanged(e gocql.KeyspaceUpdateEvent) {
	p.mu.Lock()
	if r := p.rings[e.Keyspace]; r != nil {
		r.current = false
	}
	p.mu.Unlock()
	if ignoresKeyspaces(p.HostSelectionPolicy) {
		return
	}
	defer ignorePanic()
	// A token-aware policy fetches the metadata under its lock, and deadlocks if the connection breaks meanwhile.
	// Fetching it first fills gocql's cache.
	if _, err := p.session.KeyspaceMetadata(e.Keyspace); err == nil {
		p.user().KeyspaceChanged(e)
	}
}

// ignoresKeyspaces reports whether a policy is one of the driver's round-robin policies. They need no metadata, whose reads would
// delay the start of a session that has a keyspace by 16 round trips.
func ignoresKeyspaces(policy gocql.HostSelectionPolicy) bool {
	switch reflect.TypeOf(policy) {
	case reflect.TypeOf(gocql.RoundRobinHostPolicy()), reflect.TypeOf(gocql.DCAwareRoundRobinPolicy("")):
		return true
	}
	return false
}

// AddHosts passes the initial hosts on in one call. A token-aware policy can panic on a partial ring.
func (p *Policy) AddHosts(hosts []*gocql.HostInfo) {
	// gocql has just created its heartbeat goroutine, and Session.Close stops it only if it has begun to run. Connections in
	// memory never wait, so the scheduler may not have run it. In virtual time, any sleep guarantees that it has.
	time.Sleep(time.Millisecond)
	user := p.user()
	if p.userPanic != nil {
		panic(p.userPanic) // gocql calls this method from CreateSession, so its caller gets the panic as without this policy.
	}
	for _, h := range hosts {
		p.setMember(h, true)
	}
	addHosts(user, hosts)
}

func addHosts(policy gocql.HostSelectionPolicy, hosts []*gocql.HostInfo) {
	if bulk, ok := policy.(interface{ AddHosts([]*gocql.HostInfo) }); ok {
		bulk.AddHosts(hosts)
		return
	}
	for _, h := range hosts {
		policy.AddHost(h)
	}
}

// AddHost never replaces a host that has the same id. When a node has moved, gocql can add its old address again after it has
// added the new one. The old one stays down, so the node would get no more requests. HostUp tells which address is in use.
func (p *Policy) AddHost(h *gocql.HostInfo) {
	p.addIfUnknown(h)
	p.user().AddHost(h)
}

func (p *Policy) addIfUnknown(h *gocql.HostInfo) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.ContainsFunc(p.hosts, hasIDOf(h)) {
		p.setMemberLocked(h, true)
	}
}

func hasIDOf(h *gocql.HostInfo) func(*gocql.HostInfo) bool {
	return func(other *gocql.HostInfo) bool { return other.HostID() == h.HostID() }
}

func (p *Policy) RemoveHost(h *gocql.HostInfo) {
	p.setMember(h, false)
	p.user().RemoveHost(h)
	p.setUp(h, false)
}

func (p *Policy) HostUp(h *gocql.HostInfo) {
	p.setMember(h, true)
	p.user().HostUp(h)
	p.setUp(h, true)
}

// HostDown keeps the host in the list, so that the order of the others does not change.
func (p *Policy) HostDown(h *gocql.HostInfo) {
	p.user().HostDown(h)
	p.setUp(h, false)
}

func (p *Policy) setMember(h *gocql.HostInfo, member bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.setMemberLocked(h, member)
}

func (p *Policy) setMemberLocked(h *gocql.HostInfo, member bool) {
	if member && slices.Contains(p.hosts, h) {
		return
	}
	p.hosts = slices.DeleteFunc(slices.Clone(p.hosts), hasIDOf(h))
	if member {
		p.hosts = append(p.hosts, h)
	}
	sortKey := (*gocql.HostInfo).HostID
	if p.NoHostLookup { // the ids are random
		sortKey = (*gocql.HostInfo).ConnectAddressAndPort
	}
	slices.SortFunc(p.hosts, func(a, b *gocql.HostInfo) int { return strings.Compare(sortKey(a), sortKey(b)) })
	p.invalidateRings()
}

func (p *Policy) setUp(h *gocql.HostInfo, up bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if up {
		p.up[h.HostID()] = true
	} else {
		delete(p.up, h.HostID())
		delete(p.identities, h.HostID()) // another node may return at this address
	}
	delete(p.penalties, h.HostID())
	delete(p.speeds, h.HostID())
	close(p.upChanged)
	p.upChanged = make(chan struct{})
}

// Ready implements [gocql.ReadyPolicy], unless the user's policy does. gocql needs half a minute to give up on a frozen
// node, so a session opens once a majority of the eligible hosts is connected and the others have had 250 ms.
func (p *Policy) Ready() bool {
	if r, ok := p.HostSelectionPolicy.(gocql.ReadyPolicy); ok {
		return r.Ready()
	}
	for grace := time.After(250 * time.Millisecond); ; {
		up, all, changed := p.connected()
		if up == all {
			return all > 0
		}
		select {
		case <-changed:
		case <-grace:
			return up > all/2
		}
	}
}

// Connected returns the ids of the connected hosts in all data centres.
func (p *Policy) Connected() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.up))
}

// connected counts the eligible hosts and how many of them are connected.
func (p *Policy) connected() (up, all int, changed <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, h := range p.hosts {
		if p.eligible(h, Route{}) {
			all++
			if p.up[h.HostID()] {
				up++
			}
		}
	}
	return up, all, p.upChanged
}
