package membership

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestProofs(t *testing.T) {
	const session, rebalance = 15 * time.Second, 30 * time.Second
	start := time.Unix(1_764_000_000, 0)
	at := func(s float64) time.Time { return start.Add(time.Duration(s * float64(time.Second))) }
	// Sent at s and s + 0.1, both answered by broker 1.
	pair := func(s float64, heartbeat, commit int16) Proof {
		return Proof{HeartbeatSent: at(s), CommitSent: at(s + 0.1), HeartbeatCode: heartbeat, CommitCode: commit, HeartbeatBroker: 1, CommitBroker: 1}
	}
	change := func(p Proof, f func(*Proof)) Proof { f(&p); return p }
	ok := pair(10, 0, 0)
	rebalancing, illegal := kerr.RebalanceInProgress.Code, kerr.IllegalGeneration.Code
	for _, c := range []struct {
		what string
		p    Proof
		want Verdict
		end  float64 // the deadline; the member proved itself at 0 before
	}{
		{"both accepted", ok, Proven, 25},
		{"in a rebalance", pair(10, rebalancing, 0), Proven, 25},
		{"late in a rebalance: the rebalance timeout bounds it", pair(20, rebalancing, 0), Proven, 30},
		{"joined, and not assigned yet: so it does", change(pair(20, 0, 0), func(p *Proof) { p.Syncing = true }), Proven, 30},
		{"heartbeat alone", change(ok, func(p *Proof) { p.CommitBroker = -1 }), Unproven, 15},
		{"commit alone", change(ok, func(p *Proof) { p.HeartbeatBroker = -1 }), Unproven, 15},
		{"two brokers", change(ok, func(p *Proof) { p.HeartbeatBroker = 2 }), Unproven, 15},
		{"commit sent first", change(ok, func(p *Proof) { p.CommitSent = at(9) }), Unproven, 15},
		{"heartbeat from memory, commit refused", pair(10, 0, kerr.NotCoordinator.Code), Unproven, 15},
		{"commit of an old generation", pair(10, 0, illegal), Unproven, 15},
		{"commit while the rebalance completes", pair(10, 0, rebalancing), Unproven, 15},
		{"heartbeat of an old generation", pair(10, illegal, 0), Unproven, 15},
		{"heartbeat at no coordinator", pair(10, kerr.CoordinatorNotAvailable.Code, 0), Unproven, 15},
		{"put out, says the heartbeat", pair(10, kerr.UnknownMemberID.Code, 0), Evicted, 15},
		{"put out, says the commit", pair(10, 0, kerr.UnknownMemberID.Code), Evicted, 15},
		{"put out, the commit is lost", change(pair(10, kerr.UnknownMemberID.Code, 0), func(p *Proof) { p.CommitBroker = -1 }), Evicted, 15},
		{"replaced", pair(10, kerr.FencedInstanceID.Code, 0), Evicted, 15},
		{"no answer, whatever the code says", Proof{HeartbeatSent: at(10), CommitSent: at(10), HeartbeatCode: kerr.UnknownMemberID.Code, HeartbeatBroker: -1, CommitBroker: -1}, Unproven, 15},
		{"an old one that comes late", pair(-5, 0, 0), Proven, 15},
	} {
		m := Tracker{SessionTimeout: session, RebalanceTimeout: rebalance}
		if m.Apply(pair(0, 0, 0)) != Proven || !m.Deadline().Equal(at(15)) {
			t.Fatalf("the first proof: deadline %v", m.Deadline().Sub(start))
		}
		if got := m.Apply(c.p); got != c.want || !m.Deadline().Equal(at(c.end)) {
			t.Errorf("%s: verdict %d, deadline %v, want %d, %vs", c.what, got, m.Deadline().Sub(start), c.want, c.end)
		}
	}

	m := Tracker{SessionTimeout: session, RebalanceTimeout: rebalance}
	m.Joined(at(0))
	if !m.Deadline().IsZero() {
		t.Error("a join is no proof")
	}
	m.Apply(pair(20, rebalancing, 0))
	m.Joined(at(19))
	if !m.Deadline().Equal(at(35)) {
		t.Errorf("joined anew: deadline %v", m.Deadline().Sub(start))
	}
}

// Whatever is answered, in whatever order, the deadline never moves backwards, and
// never passes what the last accepted commit and the sessions of both allow.
func TestDeadlineNeverMovesBackwards(t *testing.T) {
	start := time.Unix(1_764_000_000, 0)
	codes := []int16{0, 0, 0, kerr.RebalanceInProgress.Code, kerr.IllegalGeneration.Code, kerr.NotCoordinator.Code}
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 4))
		m := Tracker{SessionTimeout: 10 * time.Second, RebalanceTimeout: 20 * time.Second}
		var before, sent time.Time
		for i := range 50 {
			h := start.Add(time.Duration(i)*time.Second - time.Duration(rng.IntN(3000))*time.Millisecond)
			p := Proof{
				HeartbeatSent: h, CommitSent: h.Add(time.Duration(rng.IntN(500)) * time.Millisecond),
				HeartbeatCode: codes[rng.IntN(len(codes))], CommitCode: codes[rng.IntN(len(codes))],
				HeartbeatBroker: rng.Int32N(3) - 1, CommitBroker: rng.Int32N(3) - 1,
			}
			if rng.IntN(10) == 0 {
				m.Joined(h)
			}
			if p.CommitCode == 0 && p.CommitBroker >= 0 {
				sent = later(sent, p.CommitSent)
			}
			m.Apply(p)
			d := m.Deadline()
			if d.Before(before) {
				t.Fatalf("seed %d: %v after %v", seed, d, before)
			}
			if before = d; !d.IsZero() && d.After(sent.Add(m.SessionTimeout)) {
				t.Fatalf("seed %d: %v, more than a session after the last commit", seed, d)
			}
		}
	}
}
