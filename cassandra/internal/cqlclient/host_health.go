package cqlclient

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
)

// hostPenalty tracks a host that has failed.
type hostPenalty struct {
	strikes hostHealth
	backoff time.Duration // 0 until the host is first avoided
	failed  time.Time     // time of the last failure
	until   time.Time     // end of the avoidance
	// unavailable is set if the last failure means that the host takes no requests at all.
	unavailable bool
}

const (
	firstAvoidance = 10 * time.Second
	maxAvoidance   = time.Minute
)

// healthyFirst moves avoided hosts to the end, the most recent failure last. Requests then rotate even if all hosts
// are avoided. Hosts that are only slow come before those. Processes may disagree about them, so DDL ignores the speed.
func (p *Policy) healthyFirst(hosts []*gocql.HostInfo, r Route) []*gocql.HostInfo {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	failed := func(h *gocql.HostInfo) time.Time {
		if s := p.penalties[h.HostID()]; s != nil && now.Before(s.until) && (s.unavailable || !r.changesSchema) {
			return s.failed
		}
		return time.Time{}
	}
	slowness := func(h *gocql.HostInfo) int {
		if p.isSlow(h.HostID()) && !r.changesSchema {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(hosts, func(a, b *gocql.HostInfo) int {
		return cmp.Or(failed(a).Compare(failed(b)), cmp.Compare(slowness(a), slowness(b)))
	})
	return hosts
}

// probe lets one request try an avoided host again. Other requests avoid the host until that one succeeds.
func (p *Policy) probe(host string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.penalties[host]; s != nil && s.backoff > 0 {
		if now := p.now(); !now.Before(s.until) {
			s.until = now.Add(s.backoff)
		}
	}
}

// allowProbe lets the next request try a host that has answered since its last failure. The failures stay on record.
func (p *Policy) allowProbe(host string, answered time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.penalties[host]; s != nil && !answered.Before(s.failed) {
		s.until = time.Time{}
	}
}

// report records the result of a request that host coordinated.
func (p *Policy) report(host string, err error) {
	health := healthAfter(err)
	p.mu.Lock()
	defer p.mu.Unlock()
	if health == hostOK {
		if err == nil {
			delete(p.penalties, host)
		}
		return
	}
	s := p.penalties[host]
	if s == nil {
		s = &hostPenalty{}
		p.penalties[host] = s
	}
	if s.strikes += health; s.strikes < hostFailed {
		return
	}
	s.strikes = 0
	s.backoff = min(max(2*s.backoff, firstAvoidance), maxAvoidance)
	s.failed = p.now()
	s.unavailable = isUnavailable(err)
	s.until = s.failed.Add(s.backoff)
}

// isUnavailable reports whether a failed host did not respond, or refuses all requests.
func isUnavailable(err error) bool {
	request, responded := cqlerror.AsServer(err)
	if !responded {
		return !errors.Is(err, errBehind)
	}
	return request.Code() == gocql.ErrCodeOverloaded || request.Code() == gocql.ErrCodeBootstrapping || isAuthOutage(err)
}

// hostHealth is what an error implies about the coordinator.
type hostHealth uint8

const (
	hostOK       hostHealth = iota // it responded, or received no request
	hostDegraded                   // it reported a replica problem; twice in a row counts as failed
	hostFailed                     // it did not respond, or cannot serve requests
)

func healthAfter(err error) hostHealth {
	var notSent *notSentError
	var marshal gocql.MarshalError
	request, responded := cqlerror.AsServer(err)
	switch {
	case err == nil,
		errors.As(err, &notSent),
		errors.As(err, &marshal),
		errors.Is(err, cqlerror.ErrStatement),
		errors.Is(err, errUndecodable),
		errors.Is(err, context.Canceled),
		errors.Is(err, gocql.ErrNoConnections),
		errors.Is(err, gocql.ErrSessionClosed),
		errors.Is(err, gocql.ErrTooManyStmts),
		errors.Is(err, gocql.ErrUseStmt):
		return hostOK
	case errors.Is(err, errShortTimeout):
		return hostDegraded
	case CauseOf(err) == CauseMissingTable, errors.Is(err, errBehind):
		return hostFailed // this node may have missed a schema change
	case isAuthOutage(err):
		return hostFailed
	case responded:
		switch request.Code() {
		case gocql.ErrCodeUnavailable, gocql.ErrCodeWriteTimeout, gocql.ErrCodeReadTimeout, gocql.ErrCodeWriteFailure,
			gocql.ErrCodeReadFailure, gocql.ErrCodeCASWriteUnknown:
			return hostDegraded
		case gocql.ErrCodeServer, gocql.ErrCodeOverloaded, gocql.ErrCodeBootstrapping:
			return hostFailed
		}
		return hostOK
	}
	return hostFailed // a timeout or a broken connection
}

// minResponseTime is the shortest timeout that marks a host as failed. Shorter ones mark it as degraded, because
// RequestTimeout may be configured below this value.
const minResponseTime = 250 * time.Millisecond

var (
	errShortTimeout = errors.New("no response within a short timeout")
	errBehind       = errors.New("the node lacks a column that exists")
)

// report passes the request's result to the policy.
func (t *requestState) report(err error) {
	t.mu.Lock()
	p, host, chosen := t.policy, t.host, t.pickedAt
	t.mu.Unlock()
	if host == "" || t.route.unreported {
		return
	}
	if t.route.Probe != nil && p.now().Sub(chosen) > slowMargin {
		p.noteSlowRequest(host, *t.route.Probe)
	}
	if err == nil && t.route.Local {
		if t.route.Host == "" {
			p.allowProbe(host, chosen)
		}
		return
	}
	if errors.Is(err, context.DeadlineExceeded) && p.now().Sub(chosen) < minResponseTime {
		err = errShortTimeout
	}
	if t.route.ColumnsExist && CauseOf(err) == CauseUnknownName {
		err = errBehind
	}
	p.report(host, err)
}
