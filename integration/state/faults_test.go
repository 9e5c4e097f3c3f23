//go:build linux

package state_test

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// Each fault returns only when there is evidence that it has happened.

// always is the Times of a rule that applies until it is removed.
const always = -1

// isCommit reports whether a request commits a transaction. A flawed entry also causes an EndTxn, which aborts. A member that gets
// no response to an abort cannot start another transaction for that partition.
func isCommit(r faultproxy.Request) bool {
	end, ok := r.Kafka().(*kmsg.EndTxnRequest)
	return ok && end.Commit
}

func wasApplied(f *faultproxy.Firing) bool {
	response := f.Seen().Response
	return response != nil && response.Applied
}

// awaitApplied waits until a broker has answered one of the rule's requests with success.
func (f *fleet) awaitApplied(rule *faultproxy.Fault) {
	f.t.Helper()
	f.until("a broker applies the request", func() bool { return slices.ContainsFunc(rule.Firings(), wasApplied) })
}

func release(rule *faultproxy.Fault) {
	rule.Remove()
	for _, firing := range rule.Firings() {
		firing.Release()
	}
}

// growToFour starts members, which restore the partitions that the others give up.
func (f *fleet) growToFour() {
	old := len(f.members)
	for len(f.members) < 4 {
		f.start(f.newNetwork())
	}
	for _, m := range f.members[old:] {
		f.until(m.name+" restores a partition", func() bool { return m.events.count(restored) > 0 })
	}
	f.awaitBalance()
}

// loseResponses ends a connection after each step of a commit that the broker has applied.
func (f *fleet) loseResponses() {
	for i, step := range []faultproxy.Rule{{Ops: "Produce", Table: f.spec.Changelog}, {Ops: "TxnOffsetCommit"}, {Ops: "EndTxn", If: isCommit}} {
		step.Reply = faultproxy.Cut
		step.Times = always
		rule := f.members[i].network.Add(step)
		f.awaitApplied(rule)
		rule.Remove()
	}
}

// loseCommit makes a member restart its work after a commit with an unknown outcome. Handle waits for the outcome. Work does not,
// so its state must catch up with the changelog in the same tenure.
func (f *fleet) loseCommit() {
	m := f.members[len(f.members)-1]
	f.until("the state catches up", func() bool {
		hasRestored := m.events.next(restored)
		hasLost := m.events.next(lost)
		f.hideCommit(m)
		f.awaitBalance()
		f.awaitProgress()
		return !f.spec.UseWork || hasRestored() && !hasLost()
	})
}

// hideCommit loses the responses to a commit, and those to renewals until a tenure is Suspect. The brokers still get the renewals,
// so the tenure is usually confirmed.
func (f *fleet) hideCommit(m *member) {
	hasFailed := m.events.next(commitFailed)
	isUnknown := m.events.next(unknownCommit)
	commits := m.network.Add(faultproxy.Rule{Ops: "EndTxn", If: isCommit, Reply: faultproxy.Cut, Times: always})
	defer commits.Remove()
	f.awaitApplied(commits)
	f.until("the outcome is unknown", isUnknown)
	isSuspect := m.events.next(suspect)
	hasLost := m.events.next(lost)
	renewals := m.network.Add(faultproxy.Rule{Ops: "Heartbeat,OffsetCommit", Reply: faultproxy.Cut, Times: always})
	f.until("a tenure is Suspect", func() bool { return isSuspect() || hasLost() })
	renewals.Remove()
	if f.spec.UseWork { // A cancelled CommitWith still waits briefly for its verdict.
		for began := time.Now(); !hasFailed() && time.Since(began) < f.spec.Config.Timing.TTL; {
			time.Sleep(20 * time.Millisecond)
		}
	}
}

// delayCommit keeps a member's next commit from the broker until the rule is released.
func (f *fleet) delayCommit(m *member) *faultproxy.Fault {
	rule := m.network.Add(faultproxy.Rule{Ops: "EndTxn", If: isCommit, Fate: faultproxy.Late, Times: always})
	f.until(m.name+" commits a transaction", func() bool { return len(rule.Firings()) > 0 })
	return rule
}

// freeze stops a member that has written to the changelog and not committed, until the others continue its work.
func (f *fleet) freeze() {
	m := f.members[1]
	rule := m.network.Add(faultproxy.Rule{Ops: "Produce", Table: f.spec.Changelog, Reply: faultproxy.Hold, Times: always})
	hasLost := m.events.next(lost)
	f.awaitApplied(rule)
	m.Freeze()
	release(rule)
	f.until("another member restores a partition", f.events.next(restored))
	f.awaitProgress()
	m.Thaw()
	f.until("the frozen member loses a tenure", hasLost)
}

// killInCommit kills a member whose commit reaches the broker only after the group has removed it.
func (f *fleet) killInCommit() {
	m := f.members[0]
	rule := f.delayCommit(m)
	f.kill(m)
	f.awaitBalance()
	release(rule)
}

// startRestore starts a member, and holds back the responses to its fetches from the changelog.
func (f *fleet) startRestore() (*member, *faultproxy.Fault) {
	network := f.newNetwork()
	rule := network.Add(faultproxy.Rule{Ops: "Fetch", Table: f.spec.Changelog, Nth: 2, Reply: faultproxy.Hold, Times: always})
	m := f.start(network)
	f.awaitApplied(rule)
	f.until(m.name+" reports its restore", func() bool { return m.events.count(restoring) > m.events.count(restored) })
	return m, rule
}

func (f *fleet) killInRestore() {
	m, rule := f.startRestore()
	f.kill(m)
	release(rule)
}

// moveLeadersInRestore also hits the commits of the other members.
func (f *fleet) moveLeadersInRestore() {
	m, rule := f.startRestore()
	hasRestored := m.events.next(restored)
	f.moveLeaders()
	release(rule)
	f.until("the restore ends", hasRestored)
}

func (f *fleet) leave() {
	hasRestored := f.events.next(restored)
	f.stop(f.members[0])
	f.until("another member restores a partition", hasRestored)
}

func (f *fleet) awaitCompaction() {
	f.until("every partition of the changelog is compacted", func() bool { return slices.Min(f.compactedRecords()) > 0 })
}

// killLeader kills a broker, and restarts it when the members work without it.
//
// Kafka removes a tombstone even if a replica has not copied it, and that replica then keeps the key. So the retention must outlast the outage.
func (f *fleet) killLeader() {
	f.compactEagerly(time.Hour)
	leader := f.changelogReplicas()[0].Leader
	testutil.Must(f.t, f.cluster.Node(int(leader)).Kill())
	f.until("the changelog has another leader", func() bool { return f.changelogReplicas()[0].Leader != leader })
	f.awaitProgress()
	testutil.Must(f.t, f.cluster.Heal(f.t.Context()))
	f.compactEagerly(time.Minute)
}
