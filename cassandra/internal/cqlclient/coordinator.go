package cqlclient

import (
	"cmp"
	"context"
	"errors"
	"hash/fnv"
	"slices"
	"sync"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/base/background"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
)

// Policy chooses the coordinator. Every process sends the requests for a partition to the same replica, because
// Paxos rounds from two coordinators time each other out. A coordinator that is slow or silent is avoided for a while.
// The embedded policy is the user's. It routes all other queries of the session.
type Policy struct {
	gocql.HostSelectionPolicy
	DataCenter   string      // the only data centre that may coordinate; empty for any
	NoHostLookup bool        // the session has DisableInitialHostLookup
	OnSlowNode   func(error) // is called when a second comparison confirms that a node is slow; may be nil
	forcedLookup bool        // the user has set DisableInitialHostLookup, and Install has cleared it
	now          func() time.Time
	session      *gocql.Session
	dialer       *proxyDialer // set by Install
	failures     connectFailures
	prepared     preparedTexts
	userInit     sync.Once
	userPanic    any // what the Init of the user's policy panicked with

	// Background has the work of the journals on this session. cassandra.Client closes it. On any other session, that work ends
	// with its first request after the session was closed.
	Background background.Group

	mu          sync.Mutex
	partitioner string
	hosts       []*gocql.HostInfo       // in the same order in every process; replaced, never modified
	up          map[string]bool         // ids of connected hosts
	upChanged   chan struct{}           // closed when up or identities change
	rings       map[string]*ring        // by keyspace
	identities  map[string]*identity    // by gocql's host id
	penalties   map[string]*hostPenalty // by gocql's host id
	speeds      map[string]*hostSpeed   // by gocql's host id
}

// NewPolicy wraps the user's policy, or the driver's default if user is nil.
func NewPolicy(dc string, user gocql.HostSelectionPolicy) *Policy {
	if user == nil {
		user = cqldriver.Detect().DefaultPolicy()
	}
	return &Policy{
		HostSelectionPolicy: user, DataCenter: dc, now: time.Now, up: map[string]bool{}, upChanged: make(chan struct{}),
		rings: map[string]*ring{}, identities: map[string]*identity{}, penalties: map[string]*hostPenalty{},
		speeds:   map[string]*hostSpeed{},
		failures: connectFailures{latest: map[string]connectFailure{}},
	}
}

// Pick implements [gocql.HostSelectionPolicy].
func (p *Policy) Pick(q gocql.ExecutableQuery) gocql.NextHost {
	if q == nil || requestOf(q.Context()) == nil {
		return p.pickForUser(q)
	}
	t := requestOf(q.Context())
	t.setHost(p, "")
	if p.NoHostLookup && !t.route.identifying {
		p.identifyHosts(q.Context(), t.route)
	}
	hosts := p.hostsFor(q, t.route)
	return func() gocql.SelectedHost {
		if len(hosts) == 0 {
			if t.userExecuted {
				watchRead(q.Context(), gocql.ErrNoConnections)
			}
			return nil
		}
		h := hosts[0]
		hosts = hosts[1:]
		t.setHost(p, h.HostID())
		if t.route.Host == "" {
			p.probe(h.HostID())
		}
		if !t.userExecuted {
			return selectHost(h, nil)
		}
		attempt := &requestState{route: Route{Probe: t.route.Probe}} // a retry policy can make several
		attempt.setHost(p, h.HostID())
		return selectHost(h, func(err error) {
			err = cmp.Or(err, q.Context().Err()) // gocql marks a host with nil when the context has ended.
			attempt.report(err)
			watchRead(q.Context(), err)
		})
	}
}

// hostsFor returns the hosts that may coordinate a request, the best one first.
func (p *Policy) hostsFor(q gocql.ExecutableQuery, r Route) []*gocql.HostInfo {
	return p.healthyFirst(p.candidates(r, p.replicas(q, r)), r)
}

// coordinator is a node as one session reaches it.
type coordinator struct {
	policy *Policy
	host   string // empty if it is unknown
}

// coordinatorOf returns the node that a request would go to now.
func (c *Client) coordinatorOf(ctx context.Context, r Route) coordinator {
	p := c.policyFor(ctx)
	if p == nil {
		return coordinator{}
	}
	hosts := p.hostsFor(p.session.Query(""), r)
	if len(hosts) == 0 {
		return coordinator{}
	}
	return coordinator{p, hosts[0].HostID()}
}

// watchRead reports an attempt of a writer's query. A request that reads before it writes gets no further during an outage.
func watchRead(ctx context.Context, err error) {
	switch {
	case err == nil:
		storewatch.Answered(ctx)
	case CauseOf(err) == CauseOutage && !errors.Is(err, cqlerror.ErrStatement):
		storewatch.Unanswered(ctx)
	}
}

// pickForUser routes a query of the user. A user who has disabled the host lookup expects LOCAL_QUORUM to mean the data centre of
// the contact point, so the nodes of other data centres then come last.
func (p *Policy) pickForUser(q gocql.ExecutableQuery) gocql.NextHost {
	next := p.HostSelectionPolicy.Pick(q)
	if !p.forcedLookup {
		return next
	}
	local := p.dialer.firstDataCenter()
	var remote []gocql.SelectedHost
	return func() gocql.SelectedHost {
		for h := next(); h != nil; h = next() {
			if h.Info().DataCenter() == local {
				return h
			}
			remote = append(remote, h)
		}
		if len(remote) == 0 {
			return nil
		}
		h := remote[0]
		remote = remote[1:]
		return h
	}
}

// candidates returns the hosts that may coordinate: the replicas, then the others in an order derived from the key.
func (p *Policy) candidates(r Route, replicas []*gocql.HostInfo) []*gocql.HostInfo {
	p.mu.Lock()
	defer p.mu.Unlock()
	hash := fnv.New32a()
	_, _ = hash.Write(r.Key)
	hosts, n := replicas, len(p.hosts)
	for i := range n {
		if h := p.hosts[(int(hash.Sum32()%uint32(n))+i)%n]; !slices.Contains(replicas, h) {
			hosts = append(hosts, h)
		}
	}
	return slices.DeleteFunc(hosts, func(h *gocql.HostInfo) bool { return !h.IsUp() || !p.eligible(h, r) })
}

// eligible reports whether h may coordinate a request. The caller holds p.mu.
func (p *Policy) eligible(h *gocql.HostInfo, r Route) bool {
	id, dc := h.HostID(), h.DataCenter()
	if known := p.identities[id]; known != nil && known.dc != "" {
		id, dc = known.id, known.dc
	}
	if r.Direct && p.dialer.isRedirected(h.HostID()) {
		return false
	}
	if r.Host != "" {
		return r.Host == id || r.Host == h.HostID()
	}
	return p.DataCenter == "" || p.DataCenter == dc
}

// selectedHost is a picked host. The client reports outcomes itself, so Mark matters only for queries that the user executes.
type selectedHost struct {
	gocql.SelectedHost
	report func(error)
}

// selectHost obtains the driver's own SelectedHost for h, which has whatever methods a fork of gocql adds.
func selectHost(h *gocql.HostInfo, report func(error)) gocql.SelectedHost {
	single := gocql.RoundRobinHostPolicy()
	single.AddHost(h)
	if selected := single.Pick(nil)(); selected != nil {
		return selectedHost{selected, report}
	}
	return nil // h has just gone down
}

func (c selectedHost) Mark(err error) {
	if c.report != nil {
		c.report(err)
	}
}
