package hostile_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// trail is what led to one loss: every renewal since the last change of the session
// that the server applied, and since the last proof, as the process saw it and as
// the wire did.
type trail struct {
	process string
	cause   error
	steps   []string
	// What the renewals failed by.
	dropped, slow, failed, unseen, unexplained int
}

func (tr trail) String() string {
	return fmt.Sprintf("%s: %v\n\t%s", tr.process, tr.cause, strings.Join(tr.steps, "\n\t"))
}

// OnRenewal keeps the renewals of the session.
func (p *process) OnRenewal(r ownership.RenewalEvent) {
	p.trailing.Lock()
	defer p.trailing.Unlock()
	n := renewal{ended: time.Now(), latency: r.Latency, err: r.Err, applied: r.Outcome == ownership.Applied}
	if p.pending.IsZero() {
		p.pending = n.began()
	}
	if n.applied { // the deadline counts from the first copy that may have been applied
		p.proven, p.pending = p.pending, time.Time{}
	}
	p.since = append(p.since[max(0, len(p.since)-50):], n)
}

// OnSession keeps a loss, to be explained when everything is known.
func (p *process) OnSession(e ownership.SessionEvent) {
	p.trailing.Lock()
	defer p.trailing.Unlock()
	l := loss{event: e, at: time.Now(), proven: p.proven, since: p.since}
	p.since, p.proven, p.pending = nil, time.Time{}, time.Time{}
	if !e.Open && e.Cause != nil && p.dropping != nil {
		p.losses = append(p.losses, l)
	}
}

// loss is the end of a session, and the last renewals of it.
type loss struct {
	event      ownership.SessionEvent
	at, proven time.Time
	since      []renewal
}

// explain tells what each renewal failed by.
func (p *process) explain(l loss) trail {
	tr := trail{process: l.event.Owner.String(), cause: l.event.Cause}
	unexplained := func(why string) {
		tr.unexplained++
		tr.steps = append(tr.steps, "UNEXPLAINED: "+why)
	}
	id, err := gocql.ParseUUID(l.event.Session)
	if err != nil {
		unexplained(err.Error())
		return tr
	}
	wire := p.seenOf(id, l.at)
	var applied time.Time // the last change to the session that the server carried out was asked for then
	for _, w := range wire {
		if r := w.firing.Seen().Response; w.changes && r != nil && r.Applied {
			applied = w.firing.At
			if l.proven.IsZero() {
				// The session was never renewed: its proof is its insert, which left the
				// process a moment before it was on the wire.
				l.proven = applied.Add(-openSlack)
			}
		}
	}
	ago := func(at time.Time) time.Duration { return l.at.Sub(at).Round(time.Millisecond) }
	tr.steps = append(tr.steps, fmt.Sprintf("the last proof was asked for %v before, the last change that the server applied %v before", ago(l.proven), ago(applied)))
	refused := errors.Is(l.event.Cause, ownership.ErrRefused)
	quiet := applied // since then nothing was tried
	idle := func(until time.Time) {
		if gap := until.Sub(quiet); gap > soakTiming.RenewEvery+openSlack {
			tr.unseen++
			tr.steps = append(tr.steps, fmt.Sprintf("%v before: OUT OF SIGHT: the process did nothing for %v", ago(until), gap.Round(time.Millisecond)))
		}
	}
	for i, r := range l.since {
		if r.ended.Before(applied) && r.ended.Before(l.proven) {
			continue
		}
		idle(r.began())
		quiet = r.ended
		var what string
		parts, lost, late := p.during(r, wire)
		switch {
		case r.applied:
			what = "applied, or known to have been"
		case refused && i == len(l.since)-1:
			what = "refused"
		case lost:
			what = "lost"
			tr.dropped++
		case late && r.latency >= soakTiming.RequestTimeout:
			what = "slow"
			tr.slow++
		case r.latency >= soakTiming.RequestTimeout:
			what = "OUT OF SIGHT"
			tr.unseen++
		case r.err != nil:
			what = "failed"
			tr.failed++
		default:
			unexplained("a renewal that was neither applied nor failed")
		}
		tr.steps = append(tr.steps, fmt.Sprintf("%v before, within %v: %s: %s; error: %v",
			ago(r.began()), r.latency.Round(time.Millisecond), what, strings.Join(parts, ", "), r.err))
	}
	idle(l.at)
	switch { // a loss before its time has no excuse
	case errors.Is(l.event.Cause, ownership.ErrExpired) && l.at.Sub(l.proven) < soakTiming.TTL+soakTiming.Grace-openSlack: // hooks hear of a proof a moment later
		unexplained("given up before its deadline")
	case refused && l.at.Sub(applied) < soakTiming.TTL-soakTiming.Granularity:
		unexplained("refused before it can have expired")
	case tr.dropped+tr.slow+tr.failed+tr.unseen == 0:
		unexplained("no renewal failed")
	}
	return tr
}

func (r renewal) began() time.Time { return r.ended.Add(-r.latency) }

// during tells what was on the wire of one renewal and its read-back; whether an
// answer to it was dropped, or one to the preparation that it waited for; and
// whether the server took most of the time there was, or gave no answer at all.
func (p *process) during(r renewal, wire []wired) (parts []string, lost, late bool) {
	const slack = 5 * time.Millisecond
	for _, w := range wire {
		if w.firing.At.Before(r.began().Add(-slack)) || w.firing.At.After(r.ended) {
			continue
		}
		seen, part := w.firing.Seen(), w.firing.Request.Op
		switch {
		case w.dropped:
			part, lost = part+" answer dropped", true
		case seen.Response == nil:
			part, late = part+" not answered", true
		default:
			late = late || seen.AnsweredAt.Sub(w.firing.At) > soakTiming.RequestTimeout/2
			part += fmt.Sprintf(" answered after %v", seen.AnsweredAt.Sub(w.firing.At).Round(time.Millisecond))
		}
		if seen.Response != nil {
			part += fmt.Sprintf(" (applied %v, code %#x)", seen.Response.Applied, seen.Response.Code)
		}
		parts = append(parts, part)
	}
	if len(parts) > 0 {
		return parts, lost, late
	}
	for _, a := range p.attempts.between(r.began().Add(-slack), r.ended) {
		for _, w := range wire {
			if w.dropped && w.firing.Request.Op == "PREPARE" && strings.HasPrefix(w.firing.Server, a.host+":") &&
				w.firing.At.Before(a.began) && a.began.Sub(w.firing.At) < soakDriverTimeout {
				return []string{fmt.Sprintf("waits at %s for a preparation whose answer was dropped %v earlier", a.host, a.began.Sub(w.firing.At).Round(time.Millisecond))}, true, false
			}
		}
		parts = append(parts, "nothing on the wire to "+a.host)
	}
	return parts, false, false
}

// attempts are the renewals that the driver took on, and the nodes that it chose.
type attempts struct {
	mu   sync.Mutex
	list []attempt
}

type attempt struct {
	began time.Time
	host  string
}

// ObserveQuery implements gocql.QueryObserver.
func (a *attempts) ObserveQuery(_ context.Context, q gocql.ObservedQuery) {
	if q.Host == nil || !strings.Contains(q.Statement, "SET owner") {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.list = append(a.list, attempt{began: q.Start, host: q.Host.ConnectAddress().String()})
}

func (a *attempts) between(from, to time.Time) []attempt {
	a.mu.Lock()
	defer a.mu.Unlock()
	var list []attempt
	for _, x := range a.list {
		if !x.began.Before(from) && !x.began.After(to) {
			list = append(list, x)
		}
	}
	return list
}

// wired is a request of the session on the wire.
type wired struct {
	firing           *faultproxy.Firing
	dropped, changes bool
}

// openSlack is for how long a request may be on its way through this process, on a
// busy machine.
const openSlack = 300 * time.Millisecond

// seenOf returns what was on the wire of a session around its loss, and of the
// preparation of renewals, in order.
func (p *process) seenOf(id gocql.UUID, at time.Time) []wired {
	var list []wired
	for _, f := range []*faultproxy.Fault{p.dropping, p.watching} {
		for _, firing := range f.Firings() {
			if firing.At.After(at) || at.Sub(firing.At) > time.Minute {
				continue
			}
			for _, s := range firing.Request.Statements {
				renews, opens := strings.Contains(s.Text, "SET owner"), strings.HasPrefix(s.Text, "INSERT INTO")
				if renews && firing.Request.Op == "PREPARE" || slices.ContainsFunc(s.Values, func(v []byte) bool { return bytes.Equal(v, id[:]) }) {
					w := wired{firing: firing, dropped: f == p.dropping, changes: renews || opens && s.Table == p.single.Keyspace+"."+cqlname.SessionTable}
					list = append(list, w)
				}
			}
		}
	}
	slices.SortFunc(list, func(a, b wired) int { return a.firing.At.Compare(b.firing.At) })
	return list
}

// print tells of the run, and fails it for every loss that is not explained.
func (s *soak) print(took time.Duration, seed uint64) {
	t, timing := s.t, soakTiming
	s.mu.Lock()
	defer s.mu.Unlock()
	var trails []trail
	for _, p := range s.processes {
		p.trailing.Lock()
		for _, l := range p.losses {
			trails = append(trails, p.explain(l))
		}
		p.trailing.Unlock()
	}
	var renewals, requests, dropped, unknowns int
	states, lost := map[ownership.State]int{}, map[string]int{}
	for _, p := range s.processes {
		for _, f := range p.dropping.Firings() {
			dropped++
			if r := f.Seen().Response; r != nil && r.Applied {
				requests++
			}
		}
		p.events.mu.Lock()
		renewals += p.events.allRenewed
		unknowns += p.events.unknowns
		for st, n := range p.events.states {
			states[st] += n
		}
		for why, n := range p.events.lost {
			lost[why] += n
		}
		p.events.mu.Unlock()
	}
	var all trail // the steps of all
	byDrops, mixed, slow, unexplained, longest := 0, 0, 0, 0, 0
	for _, tr := range trails {
		switch {
		case tr.unexplained > 0:
			unexplained++
			t.Errorf("a loss that is not explained: %s", tr)
		case tr.dropped > 0 && tr.slow+tr.failed+tr.unseen == 0:
			byDrops++
		case tr.dropped > 0:
			mixed++
		default:
			slow++
		}
		longest = max(longest, tr.dropped)
		all.dropped, all.slow, all.failed, all.unseen = all.dropped+tr.dropped, all.slow+tr.slow, all.failed+tr.failed, all.unseen+tr.unseen
	}
	slices.SortStableFunc(trails, func(a, b trail) int { return b.unseen - a.unseen })
	for _, tr := range trails[:min(len(trails), 3)] {
		t.Logf("a loss: %s", tr)
	}
	testutil.Figure(t, "seed %d; %v at TTL %v (RequestTimeout %v, RenewEvery %v): %d renewals applied; %d answers dropped, %d of them of a change that was applied; %d unknown outcomes",
		seed, took.Round(time.Second), timing.TTL, timing.RequestTimeout.Round(time.Millisecond), timing.RenewEvery.Round(time.Millisecond), renewals, dropped, requests, unknowns)
	testutil.Figure(t, "of %d tenures kept: %d times Suspect, %d times Lost: %v. %d losses of a session: %d by dropped answers alone, %d by dropped and slow ones, %d by slow ones alone, %d not explained; most answers dropped in a row: %d",
		soakProcesses*soakTenures, states[ownership.Suspect], states[ownership.Lost], lost, len(trails), byDrops, mixed, slow, unexplained, longest)
	testutil.Figure(t, "what led to them: %d renewals whose answer was dropped, %d that servers were slow to answer, %d answered by an error, %d pauses and delays of which nothing was on the wire",
		all.dropped, all.slow, all.failed, all.unseen)
	testutil.Figure(t, "changing hands: %+v; %d findings", s.counts, s.findings)
}
