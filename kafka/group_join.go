package kafka

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/kafka/internal/groupinfo"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

// groupOptions configure the group member. They override the user's options.
func (o *Ownership) groupOptions() []kgo.Opt {
	ctx, stop := context.WithCancelCause(context.Background())
	o.stopClient = stop
	heartbeat := 3 * time.Second
	if o.cfg.shardSet {
		heartbeat = time.Second // A moving shard is unowned until every member has noticed the rebalance.
	}
	topics := o.cfg.Topics
	if o.onProbation.Load() {
		topics = nil // See admit.
	}
	return []kgo.Opt{
		// A client whose context has ended sends no LeaveGroup, so Close decides whether to leave.
		kgo.WithContext(ctx),
		kgo.ConsumerGroup(o.cfg.Group),
		kgo.ConsumeTopics(topics...),
		kgo.Balancers(balancer{kgo.CooperativeStickyBalancer(), o}),
		kgo.SessionTimeout(o.timing.TTL),
		kgo.RebalanceTimeout(o.cfg.RebalanceTimeout),
		// kgo's heartbeats only detect rebalances. Deadlines come from heartbeatLoop.
		kgo.HeartbeatInterval(min(o.timing.RenewEvery, heartbeat)),
		kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(func(_ context.Context, cl *kgo.Client, _ map[string][]int32) { o.rebalanced(cl) }),
		kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) { o.evicted(o.unassignExcept(nil)) }),
		kgo.WithHooks(groupErrorHook{o}),
		// If kgo gave up before our own deadlines, it would end tenures that can still be confirmed.
		kgo.RetryTimeout(o.timing.TTL + o.timing.Grace),
		kgo.RequestRetries(math.MaxInt32),
	}
}

// balancer is the cooperative-sticky assignor, except that the Ownership keeps the assignment and kgo
// sees an empty one. The group client therefore fetches neither records nor offsets: kgo drops the
// whole assignment if its OffsetFetch meets a single network error.
type balancer struct {
	kgo.GroupBalancer
	o *Ownership
}

// JoinGroupMetadata lists the slots that this process owns.
//
// A possibly evicted member lists them under generation 0, below that of any live member. If two members list
// a slot, the assignor gives it to the newer generation, or to either on a tie, without waiting for
// a revoke. Even the member's old generation is unsafe, because a deleted group restarts at 1.
func (b balancer) JoinGroupMetadata(interests []string, _ map[string][]int32, generation int32) []byte {
	b.o.mu.Lock()
	defer b.o.mu.Unlock()
	s := &b.o.session
	s.joinSent, s.syncing = b.o.clock.Now(), true
	s.refused = false
	s.rejoin = false
	b.o.rebalanceBegan.Clear()
	s.sentLeaving = s.leaving != nil
	s.observeGeneration(generation)
	b.o.checkLapse()
	if s.client != nil {
		if member, _ := s.client.GroupMetadata(); member != s.meta.Member || s.lapsed {
			generation = 0
		}
	}
	owned := map[string][]int32{}
	for _, slot := range b.o.slots {
		if slot.listed {
			owned[slot.topic] = append(owned[slot.topic], slot.partition)
		}
	}
	for _, partitions := range owned {
		slices.Sort(partitions)
	}
	id := groupinfo.Identity{Owner: b.o.owner.String(), Address: b.o.cfg.address, Yield: b.o.announceYields(), Refusals: s.refusals, Leaving: s.sentLeaving}
	if b.o.cfg.health != nil {
		id.Health = b.o.cfg.health.Refusals()
		s.sentSick = id.Health.Sick
	}
	return groupinfo.WithIdentity(b.GroupBalancer.JoinGroupMetadata(interests, owned, generation), id)
}

// ParseSyncAssignment stores the assignment for rebalanced.
func (b balancer) ParseSyncAssignment(encoded []byte) (_ map[string][]int32, err error) {
	assignment := kmsg.NewConsumerMemberAssignment()
	if len(encoded) > 0 { // The coordinator sends no bytes to a member that the leader left out.
		err = assignment.ReadFrom(encoded)
	}
	b.o.mu.Lock()
	defer b.o.mu.Unlock()
	b.o.checkLapse()
	s := &b.o.session
	s.syncing = false
	s.plan = groupinfo.AssignedSlots(&assignment)
	s.marked = bytes.Equal(assignment.UserData, assignmentMark)
	return map[string][]int32{}, err
}

// joinFailure tracks consecutive failures to join the group, which kgo would retry silently.
type joinFailure struct {
	err error // Nil while joining succeeds.
	kclient.Failures
}

// groupErrorHook reports evictions and failed joins to OnTrouble.
type groupErrorHook struct{ o *Ownership }

func (r groupErrorHook) OnGroupManageError(err error) {
	o := r.o
	err = fmt.Errorf("not in the group: %w", kclient.WithACL(err, "Read on group "+o.cfg.Group))
	o.mu.Lock()
	if errors.Is(err, os.ErrDeadlineExceeded) && o.session.syncing && o.clock.Now().Sub(o.session.joinSent) >= o.cfg.RebalanceTimeout {
		err = fmt.Errorf("%w; the rebalance outlasted Config.RebalanceTimeout = %v; if the group has other consumers, "+
			"raise it to their timeout (max.poll.interval.ms in Java)", err, o.cfg.RebalanceTimeout)
	}
	failure := &o.session.joinFailure
	failure.err = err
	e, report := failure.Note(o.cfg.Group, err, o.clock.Now())
	o.mu.Unlock()
	if report {
		o.reportTrouble(e)
	}
}

// notAssignedError returns ErrNotAssigned with the last join error or ErrGroupConverted, if any.
func (o *Ownership) notAssignedError() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err := cmp.Or(o.session.joinFailure.err, o.session.conversion); err != nil {
		return fmt.Errorf("%w: %w", ErrNotAssigned, err)
	}
	return ErrNotAssigned
}
