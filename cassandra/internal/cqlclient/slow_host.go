package cqlclient

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
)

// A partition has one coordinator, so a slow node would slow all its requests down without causing an error. The duration of a
// request does not show that the node is at fault: the request may be large or contended, or all nodes may be far away. So after a
// slow request, the policy sends the same small read to that node and to two others at once.
//
// If the node is much slower in every such sample for slowPeriod, it comes after the others in every route. All processes that
// see the same slow node then choose the same next replica. The comparison is repeated while the node is avoided. The first
// repetition comes soon, and the node is reported only if it is still slow then.
const (
	// slowMargin is the duration of a request that starts a comparison. A slow node needs that much more than twice as long as the
	// quickest other one.
	slowMargin = 100 * time.Millisecond
	// slowPeriod outlasts an ordinary pause for garbage collection.
	slowPeriod    = time.Second
	confirmAfter  = 3 * time.Second
	compareEvery  = 10 * time.Second
	comparedPeers = 2
)

// hostSpeed is the result of the last comparison of a host.
type hostSpeed struct {
	probe     Statement
	slow      bool
	reported  bool
	comparing bool
	due       time.Time // No comparison starts before this time.
}

// LocalProbe is the Route.Probe for a table that has no cheap read. It misses a node that is slow only towards its peers.
var LocalProbe = Statement{CQL: "SELECT key FROM system.local"}

// noteSlowRequest starts a comparison of a host, unless it has had one recently.
func (p *Policy) noteSlowRequest(host string, probe Statement) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.speeds[host] == nil {
		p.speeds[host] = &hostSpeed{}
	}
	p.speeds[host].probe = probe
	p.compareIfDue(host)
}

// isSlow reports whether a host is avoided for its speed. The caller holds p.mu.
func (p *Policy) isSlow(host string) bool {
	speed := p.speeds[host]
	if speed == nil || !speed.slow {
		return false
	}
	p.compareIfDue(host)
	return true
}

// compareIfDue starts a comparison in the background, which ends at once when the session is closed. The caller holds p.mu.
func (p *Policy) compareIfDue(host string) {
	speed := p.speeds[host]
	if speed.comparing || p.now().Before(speed.due) {
		return
	}
	speed.due = p.now().Add(compareEvery)
	position := slices.IndexFunc(p.hosts, func(h *gocql.HostInfo) bool { return h.HostID() == host })
	if position < 0 || p.session == nil {
		return
	}
	peers := slices.DeleteFunc(slices.Concat(p.hosts[position+1:], p.hosts[:position]), func(h *gocql.HostInfo) bool {
		return !p.up[h.HostID()] || !p.eligible(h, Route{Direct: true})
	})
	if len(peers) == 0 {
		speed.slow = false
		return
	}
	speed.comparing = true
	go p.compare(speed, *speed, p.hosts[position], peers[:min(len(peers), comparedPeers)])
}

// compare updates the speed of a host, and reports a host that has stayed slow. One sample confirms a host that was slow before.
func (p *Policy) compare(speed *hostSpeed, before hostSpeed, host *gocql.HostInfo, peers []*gocql.HostInfo) {
	began := time.Now()
	isSlow := p.isSlowerOnce(before.probe, host, peers)
	for isSlow && !before.slow && time.Since(began) < slowPeriod {
		isSlow = p.isSlowerOnce(before.probe, host, peers)
	}
	isConfirmed := isSlow && before.slow && !p.dialer.mayBeUploading(host) // The samples can wait behind this process's own data.
	p.mu.Lock()
	speed.slow = isSlow
	speed.comparing = false
	speed.reported = isConfirmed || isSlow && before.reported
	if isSlow && !before.slow {
		speed.due = p.now().Add(confirmAfter)
	}
	p.mu.Unlock()
	if isConfirmed && !before.reported && p.OnSlowNode != nil {
		p.OnSlowNode(slowNodeWarning{cqldriver.Address(host)})
	}
}

type slowNodeWarning struct{ address string }

func (w slowNodeWarning) Error() string {
	return fmt.Sprintf("node %s is much slower than its peers, so they coordinate until it recovers; check that node and the network path to it", w.address)
}

// isSlowerOnce reads on a host and its peers at once. It does not wait for the answer of a slow host.
func (p *Policy) isSlowerOnce(probe Statement, host *gocql.HostInfo, peers []*gocql.HostInfo) bool {
	ctx, cancel := context.WithTimeout(context.Background(), compareEvery)
	defer cancel()
	began := time.Now()
	hostDone := make(chan struct{})
	go func() {
		defer close(hostDone)
		_ = p.readProbe(ctx, probe, host) // An error counts against the host when it fails a real request.
	}()
	answered := make(chan time.Duration, len(peers))
	for _, peer := range peers {
		go func() {
			if p.readProbe(ctx, probe, peer) == nil {
				answered <- time.Since(began)
			}
		}()
	}
	var quickest time.Duration
	select {
	case <-hostDone:
		return false
	case quickest = <-answered:
	}
	select {
	case <-hostDone:
		return false
	case <-time.After(quickest + slowMargin):
		return true
	}
}

func (p *Policy) readProbe(ctx context.Context, probe Statement, host *gocql.HostInfo) error {
	level := gocql.Quorum
	if p.DataCenter != "" {
		level = gocql.LocalQuorum
	}
	route := Route{Host: host.HostID(), Direct: true, unreported: true}
	_, err := Read(ctx, New(p.session, gocql.Serial), route, level, noColumns, probe)
	return err
}
