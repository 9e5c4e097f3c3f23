package cassandra

import (
	"cmp"
	"hash/fnv"
	"slices"
	"sync"
	"time"

	"github.com/gocql/gocql"
)

// hostPolicy chooses the coordinator. Every process sends the requests for a partition to the same replica, because
// Paxos rounds from two coordinators time each other out. A coordinator that stops responding is avoided for a while.
// The embedded policy is the user's. It routes all other queries of the session.
type hostPolicy struct {
	gocql.HostSelectionPolicy
	dc           string // the only data centre that may coordinate; empty for any
	noHostLookup bool   // the session has DisableInitialHostLookup
	now          func() time.Time
	session      *gocql.Session

	mu          sync.Mutex
	partitioner string
	hosts       []*gocql.HostInfo    // in the same order in every process; replaced, never modified
	up          map[string]bool      // ids of connected hosts
	upChanged   chan struct{}        // closed when up or identities change
	rings       map[string]*ring     // by keyspace
	identities  map[string]*identity // by gocql's host id
	suspects    map[string]*suspect  // by gocql's host id
}

// newHostPolicy wraps the user's policy, or gocql's default if user is nil.
func newHostPolicy(dc string, user gocql.HostSelectionPolicy) *hostPolicy {
	if user == nil {
		user = gocql.RoundRobinHostPolicy()
	}
	return &hostPolicy{
		HostSelectionPolicy: user, dc: dc, now: time.Now, up: map[string]bool{}, upChanged: make(chan struct{}),
		rings: map[string]*ring{}, identities: map[string]*identity{}, suspects: map[string]*suspect{},
	}
}

// Pick implements [gocql.HostSelectionPolicy].
func (p *hostPolicy) Pick(q gocql.ExecutableQuery) gocql.NextHost {
	if q == nil || tripOf(q.Context()) == nil {
		return p.HostSelectionPolicy.Pick(q)
	}
	t := tripOf(q.Context())
	if p.noHostLookup && !t.route.identifying {
		p.identifyHosts(q.Context(), t.route)
	}
	hosts := p.order(p.candidates(t.route, p.replicas(q, t.route)))
	return func() gocql.SelectedHost {
		if len(hosts) == 0 {
			return nil
		}
		h := hosts[0]
		hosts = hosts[1:]
		t.note(p, h.HostID())
		if t.route.only == "" {
			p.probe(h.HostID())
		}
		if !t.users {
			return choose(h, nil)
		}
		attempt := &trip{} // a retry policy can make several
		attempt.note(p, h.HostID())
		// gocql marks a host with nil when the context has ended.
		return choose(h, func(err error) { attempt.report(cmp.Or(err, q.Context().Err())) })
	}
}

// candidates returns the hosts that may coordinate: the replicas, then the others in an order derived from the key.
func (p *hostPolicy) candidates(r route, replicas []*gocql.HostInfo) []*gocql.HostInfo {
	p.mu.Lock()
	defer p.mu.Unlock()
	hash := fnv.New32a()
	_, _ = hash.Write(r.key)
	hosts, n := replicas, len(p.hosts)
	for i := range n {
		if h := p.hosts[(int(hash.Sum32()%uint32(n))+i)%n]; !slices.Contains(replicas, h) {
			hosts = append(hosts, h)
		}
	}
	return slices.DeleteFunc(hosts, func(h *gocql.HostInfo) bool { return !h.IsUp() || !p.eligible(h, r) })
}

// eligible reports whether h may coordinate a request. The caller holds p.mu.
func (p *hostPolicy) eligible(h *gocql.HostInfo, r route) bool {
	id, dc := h.HostID(), h.DataCenter()
	if known := p.identities[id]; known != nil && known.dc != "" {
		id, dc = known.id, known.dc
	}
	if r.only != "" {
		return r.only == id
	}
	return p.dc == "" || p.dc == dc
}

// chosen is a picked host. The client reports outcomes itself, so Mark matters only for queries that the user executes.
type chosen struct {
	gocql.SelectedHost
	report func(error)
}

// choose obtains the driver's own SelectedHost for h, which has whatever methods a fork of gocql adds.
func choose(h *gocql.HostInfo, report func(error)) gocql.SelectedHost {
	single := gocql.RoundRobinHostPolicy()
	single.AddHost(h)
	if selected := single.Pick(nil)(); selected != nil {
		return chosen{selected, report}
	}
	return nil // h has just gone down
}

func (c chosen) Mark(err error) {
	if c.report != nil {
		c.report(err)
	}
}
