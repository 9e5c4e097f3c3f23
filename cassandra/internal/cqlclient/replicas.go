package cqlclient

import (
	"time"

	"github.com/gocql/gocql"
)

// ring maps the partitions of one keyspace to their replicas, using gocql's token-aware policy. That policy can panic
// or deadlock under its lock during an update, so each change builds a new one in the background.
type ring struct {
	policy            gocql.HostSelectionPolicy // nil until built
	current, building bool
	failedAt          time.Time // when the keyspace's metadata last could not be read
}

// ringRetryDelay limits the reads of metadata that keep failing. The fork cannot read that of a keyspace with an upper-case letter.
// Meanwhile, the ring knows the primary replicas.
const ringRetryDelay = time.Minute

// invalidateRings schedules a rebuild of every ring. The caller holds p.mu.
func (p *Policy) invalidateRings() {
	for _, r := range p.rings {
		r.current = false
	}
}

// replicas returns the live replicas of a partition in ring order, or nothing while they are unknown.
func (p *Policy) replicas(q gocql.ExecutableQuery, to Route) (hosts []*gocql.HostInfo) {
	policy := p.ringOf(to.Keyspace)
	if policy == nil {
		return nil
	}
	next := policy.Pick(routedQuery{q, to})
	for h := next(); h != nil; h = next() {
		hosts = append(hosts, h.Info())
	}
	return hosts
}

// Coordinator returns the id of the replica that normally coordinates a partition's requests. It returns "" if p
// does not know the replicas.
func (p *Policy) Coordinator(to Route) string {
	replicas := p.replicas(p.session.Query(""), to)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, h := range replicas {
		if p.eligible(h, to) {
			return h.HostID()
		}
	}
	return ""
}

func (p *Policy) ringOf(keyspace string) gocql.HostSelectionPolicy {
	p.mu.Lock()
	defer p.mu.Unlock()
	if keyspace == "" || p.partitioner == "" {
		return nil
	}
	r := p.rings[keyspace]
	if r == nil {
		r = &ring{}
		p.rings[keyspace] = r
	}
	retryDue := !r.failedAt.IsZero() && p.now().Sub(r.failedAt) >= ringRetryDelay
	if (!r.current || retryDue) && !r.building {
		r.current, r.building = true, true
		go p.buildRing(r, keyspace, p.partitioner, p.hosts)
	}
	return r.policy
}

func (p *Policy) buildRing(r *ring, keyspace, partitioner string, hosts []*gocql.HostInfo) {
	policy := newRingPolicy()
	var err error
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		r.policy = policy
		r.building = false
		r.failedAt = time.Time{}
		if err != nil {
			r.failedAt = p.now()
		}
	}()
	defer ignorePanic()
	p.startWithPrimaries(r, partitioner, hosts)
	p.addPrimaries(policy, partitioner, hosts)
	if _, err = p.session.KeyspaceMetadata(keyspace); err == nil {
		policy.KeyspaceChanged(gocql.KeyspaceUpdateEvent{Keyspace: keyspace})
	}
}

func newRingPolicy() gocql.HostSelectionPolicy {
	return gocql.TokenAwareHostPolicy(noFallback{gocql.RoundRobinHostPolicy()})
}

// addPrimaries makes a new policy know the primary replicas.
func (p *Policy) addPrimaries(policy gocql.HostSelectionPolicy, partitioner string, hosts []*gocql.HostInfo) {
	policy.Init(p.session)
	addHosts(policy, hosts)
	policy.SetPartitioner(partitioner)
}

// startWithPrimaries gives a new ring a policy at once, because gocql reads a keyspace's metadata in about 16 round trips. The primary
// replica usually stays the coordinator, so a process's first statements are not prepared on two nodes.
func (p *Policy) startWithPrimaries(r *ring, partitioner string, hosts []*gocql.HostInfo) {
	policy := newRingPolicy()
	p.addPrimaries(policy, partitioner, hosts)
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.policy == nil {
		r.policy = policy
	}
}

// ignorePanic is deferred around gocql's metadata code, which panics on some schemas and when a host filter hides a
// keyspace's data centre (CASSGO-122). Routing works without the metadata.
func ignorePanic() { _ = recover() }

// noFallback makes a token-aware policy return replicas only.
type noFallback struct{ gocql.HostSelectionPolicy }

func (noFallback) Pick(gocql.ExecutableQuery) gocql.NextHost {
	return func() gocql.SelectedHost { return nil }
}

// routedQuery supplies the routing key, so that gocql does not prepare the statement to find it.
type routedQuery struct {
	gocql.ExecutableQuery
	route Route
}

func (q routedQuery) GetRoutingKey() ([]byte, error) { return q.route.Key, nil }
func (q routedQuery) Keyspace() string               { return q.route.Keyspace }

// IsLWT keeps ScyllaDB's fork from shuffling the replicas. Only a ScyllaDB server tells it which statements are conditional.
func (routedQuery) IsLWT() bool { return true }
