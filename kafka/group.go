package kafka

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/ownership"
)

// groupOptions make the member. They are appended to the user's, so they win.
func (o *Ownership) groupOptions() []kgo.Opt {
	ctx, stop := context.WithCancelCause(context.Background())
	o.stopClient = stop
	return []kgo.Opt{
		// Not to leave the group when Close leaves work behind: a client whose
		// context has ended sends nothing any more.
		kgo.WithContext(ctx),
		kgo.ConsumerGroup(o.cfg.Group),
		kgo.ConsumeTopics(o.cfg.Topics...),
		kgo.Balancers(joinClock{kgo.CooperativeStickyBalancer(), o.joining, o.synced}),
		kgo.SessionTimeout(o.timing.TTL),
		kgo.RebalanceTimeout(o.cfg.RebalanceTimeout),
		// How soon a rebalance is noticed. Not what proves: see session.
		kgo.HeartbeatInterval(min(o.timing.RenewEvery, 3*time.Second)),
		kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(o.assigned),
		kgo.OnPartitionsRevoked(o.revoked),
		kgo.OnPartitionsLost(o.lost),
		kgo.WithHooks(refusals{o}),
		// This client only decides who owns: it fetches nothing, so it need not find out
		// where to begin either, which would hold up the claims of many slots.
		kgo.AdjustFetchOffsetsFn(func(context.Context, map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
			return nil, nil
		}),
		// Our own deadlines say when to give up. The client's own, and the user's count of
		// retries, would forget the assignment, and end every tenure, while it can still be
		// proven.
		kgo.RetryTimeout(o.timing.TTL + o.timing.Grace),
		kgo.RequestRetries(math.MaxInt32),
	}
}

// joining notes that a JoinGroup is about to be sent, and returns the generation under which
// the client is to name its slots. After it was put out others may have had them since, so
// that is 0, before any that a group has: kgo 1.22.3 names the last that it heard of. Of two
// that name a slot under one generation, either gets it while the other works on, and who
// names it under the newest gets it first; a group that was deleted begins again at 1.
func (o *Ownership) joining(generation int32) int32 {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := &o.session
	s.joining, s.unassigned = o.clock.Now(), true
	if s.client != nil {
		if member, _ := s.client.GroupMetadata(); member != s.meta.member {
			return 0
		}
	}
	return generation
}

// synced notes that a SyncGroup was answered.
func (o *Ownership) synced() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.session.unassigned = false
}

// assigned is the client's callback at the begin of each of its sessions, with what
// was added. The generation does not change while it runs, so this is where it is
// captured. Claims are made elsewhere: a callback that waits holds up the group.
func (o *Ownership) assigned(_ context.Context, cl *kgo.Client, added map[string][]int32) {
	member, generation := cl.GroupMetadata()
	o.mu.Lock()
	old := o.session.member
	fresh := o.pin(member)
	o.session.client, o.session.out = cl, outage{}
	o.session.m.joined(o.session.joining)
	for topic, partitions := range added {
		for _, p := range partitions {
			s := o.slotAt(slotName(topic, p))
			s.given, s.assignment = true, 0
		}
	}
	var lost []*grant
	for _, s := range o.slots {
		if s.given && (fresh || s.assignment == 0) {
			// Also slots that the client kept when it joined again under another
			// member id: for the group they are new, and so are their tenures.
			o.assignments++
			s.assignment = o.assignments
			lost = s.appendGrants(lost)
			s.wake()
		}
	}
	o.capture(member, generation)
	o.mu.Unlock()
	for _, g := range lost {
		o.lose(g, fmt.Errorf("%w: the slot is assigned anew, to member %s", ownership.ErrRefused, member))
	}
	if fresh {
		if old != "" {
			o.tell(ownership.SessionEvent{Session: old, Cause: fmt.Errorf("%w: the group knows this process as %s now", ownership.ErrRefused, member)})
		}
		o.tell(ownership.SessionEvent{Session: member, Open: true})
	}
	o.tendBell.ring()
	o.proofBell.ring()
}

// revoked is the OnPartitionsRevoked callback. The group transfers the slots once it returns,
// so it waits for their work to end.
func (o *Ownership) revoked(_ context.Context, cl *kgo.Client, gone map[string][]int32) {
	member, generation := cl.GroupMetadata()
	o.mu.Lock()
	// Revoked slots get the new generation too, so that their work can commit while it drains.
	// The cooperative assignor leaves them unassigned in this generation, and the next one
	// cannot start until this member rejoins or is evicted.
	o.capture(member, generation)
	evicted := member != o.session.member
	o.mu.Unlock()
	if evicted { // Another member may own the slots already.
		o.lost(context.Background(), cl, gone)
		return
	}
	grants := o.taken(gone)
	for _, g := range grants {
		o.endTenure(g, ErrReassigned)
	}
	o.drained(grants)
}

// drained returns when the work of all has ended, or the deadline that it was told has
// passed: before that nobody else may be let in. Once Close has given the work up, the
// client does not join again, and there is nothing to wait for.
func (o *Ownership) drained(grants []*grant) {
	for _, g := range grants {
		select {
		case <-g.leaving:
		case <-o.killed:
			return
		}
	}
}

// capture takes the generation that transactions begin under from now on, of the slots that
// are this member's in it. It is for the client's callbacks alone, which come after SyncGroup
// has said what is assigned: once the slots that are gone have been taken away, the tenures
// that are left are of slots which nobody else has in this generation. A tenure of a member
// id that the group has forgotten is of none: others may have had its slot since. The caller
// holds mu.
func (o *Ownership) capture(member string, generation int32) {
	if member != o.session.member {
		return // assigned ends those tenures
	}
	o.session.meta = groupMeta{member, generation}
	for _, g := range o.grants() {
		if g.assignment == g.slot.assignment {
			g.metadata.Store(&groupMeta{member, generation})
		}
	}
}

// lost is the client's callback when it is out of the group, or so cut off from it
// that it forgets what it had. It joins again without claiming to own anything, so
// this is the last moment to end tenures. It may still be a member, whose slots the
// group gives away then, so it waits for the work; if it is not, deadlines have passed.
func (o *Ownership) lost(_ context.Context, _ *kgo.Client, gone map[string][]int32) {
	grants := o.taken(gone)
	for _, g := range grants {
		o.lose(g, fmt.Errorf("%w: this process is not a member of the group any more", ownership.ErrRefused))
	}
	o.drained(grants)
}

// taken marks slots as not ours any more and returns their grants.
func (o *Ownership) taken(gone map[string][]int32) (grants []*grant) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for topic, partitions := range gone {
		for _, p := range partitions {
			s := o.slots[slotName(topic, p)]
			if s == nil {
				continue
			}
			s.given, s.assignment = false, 0
			grants = s.appendGrants(grants)
			s.wake()
			o.prune(s, s.name)
		}
	}
	return grants
}
