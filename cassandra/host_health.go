package cassandra

import (
	"slices"
	"time"

	"github.com/gocql/gocql"
)

// suspect is a host that did not answer.
type suspect struct {
	strikes blame
	step    time.Duration // 0: not avoided yet
	failed  time.Time     // when it was found to be silent, last
	until   time.Time     // when it may be tried again
}

const (
	firstAvoidance = 10 * time.Second
	maxAvoidance   = time.Minute
)

// order moves hosts that are avoided to the end, the one that has failed last
// behind the others: where all of them are avoided, the next request must still go
// elsewhere, not to the same one again.
func (p *hostPolicy) order(hosts []*gocql.HostInfo) []*gocql.HostInfo {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	failed := func(h *gocql.HostInfo) time.Time {
		if s := p.suspects[h.HostID()]; s != nil && now.Before(s.until) {
			return s.failed
		}
		return time.Time{}
	}
	slices.SortStableFunc(hosts, func(a, b *gocql.HostInfo) int { return failed(a).Compare(failed(b)) })
	return hosts
}

// probe notes that a host which was avoided is tried again. Until that request
// has an outcome the others go on avoiding it: only one pays for the attempt.
func (p *hostPolicy) probe(host string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.suspects[host]; s != nil && s.step > 0 {
		if now := p.now(); !now.Before(s.until) {
			s.until = now.Add(s.step)
		}
	}
}

// report takes the outcome of a request that the host coordinated.
func (p *hostPolicy) report(host string, err error) {
	how := blameFor(err)
	p.mu.Lock()
	defer p.mu.Unlock()
	if how == innocent {
		if err == nil {
			delete(p.suspects, host)
		}
		return
	}
	s := p.suspects[host]
	if s == nil {
		s = &suspect{}
		p.suspects[host] = s
	}
	if s.strikes += how; s.strikes < guilty {
		return
	}
	s.strikes = 0
	s.step = min(max(2*s.step, firstAvoidance), maxAvoidance)
	s.failed = p.now()
	s.until = s.failed.Add(s.step)
}
