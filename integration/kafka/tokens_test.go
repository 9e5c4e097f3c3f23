//go:build linux

package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// Tokens strictly increase across joins, departures, crashes, freezes, and the deletion of the group or the claims topic.
// The judge checks every tenure, so the test itself mostly waits for each change to finish.
func TestTokensThroughRebalances(t *testing.T) {
	const slots = 6
	b, j := newBed(t, slots), newJudge(t)
	a := b.process(t, "a", j, nil)
	a.serve()
	j.shared(t, slots, 1)

	first := j.tokens()
	other := b.process(t, "b", j, nil)
	other.serve()
	j.shared(t, slots, 2)
	kept := 0
	for slot, token := range j.tokens() {
		if first[slot] == token {
			kept++
		}
	}
	if kept != slots/2 {
		t.Errorf("%d of %d slots kept their tenure through a join, want %d", kept, slots, slots/2)
	}
	// None, unless the machine is too busy for a proof in time: package kafka's own tests,
	// in virtual time, insist.
	testutil.Figure(t, "%d of %d tenures were in doubt needlessly through a join", j.doubts(), slots)
	testutil.Must(t, other.Close(minute(t)))
	j.shared(t, slots, 1)

	c := b.child(t, "crashes", j, nil, nil)
	j.shared(t, slots, 2)
	began := time.Now()
	c.kill()
	j.shared(t, slots, 1)
	testutil.Figure(t, "slots of a killed process are held again after %v, session %v", time.Since(began).Round(10*time.Millisecond), b.cfg.Timing.TTL)

	d := b.child(t, "never answers", j, nil, nil)
	j.shared(t, slots, 2)
	d.Freeze()
	testutil.Until(t, time.Minute, "the other has the slots of the frozen one", func() bool { return j.holders()[a.Owner().String()] == slots })
	d.thaw()
	j.shared(t, slots, 2)
	d.Leave()
	j.shared(t, slots, 1)

	// All members gone, the group deleted: its generations begin anew, tokens do not.
	testutil.Must(t, a.Close(minute(t)))
	testutil.Await(t, time.Minute, func() error {
		_, err := b.admin.DeleteGroup(minute(t), b.cfg.Group)
		if cluster.OnKafka3() && errors.Is(err, kerr.GroupIDNotFound) {
			return nil // Kafka 3 removes an empty group together with its last offset, which Close has deleted.
		}
		return err
	})
	e := b.process(t, "e", j, nil)
	e.serve()
	j.shared(t, slots, 1)

	// The claims topic deleted under a holder: it doubts, and once there is a topic
	// again it claims anew, above what it remembers.
	before := j.tokens()
	_, err := b.admin.DeleteTopic(minute(t), b.claimsTopic())
	testutil.Must(t, err)
	testutil.Until(t, time.Minute, "nothing is held without a claims log", func() bool { return len(j.tokens()) == 0 })
	testutil.Until(t, time.Minute, "the topic is there again", func() bool { return kafka.CreateClaimsTopic(minute(t), b.cfg, b.opts...) == nil })
	j.shared(t, slots, 1)
	for slot, token := range j.tokens() {
		if token <= before[slot] {
			t.Errorf("%s: token %d after %d over a recreation", slot, token, before[slot])
		}
	}
	j.report(t, "join, leave, crash, freeze, deletion of group and topic")
}

func TestTenJoinAtOnce(t *testing.T) {
	const slots, members = 30, 10
	b, j := newBed(t, slots), newJudge(t)
	all := make([]*process, members)
	began := time.Now()
	var starting sync.WaitGroup
	for i := range all {
		starting.Go(func() {
			all[i] = b.process(t, fmt.Sprint("n", i), j, nil)
			all[i].serve()
		})
	}
	starting.Wait()
	if t.Failed() {
		return
	}
	j.shared(t, slots, members)
	testutil.Figure(t, "%d members joined at once and share %d slots after %v", members, slots, time.Since(began).Round(10*time.Millisecond))
	for _, p := range all[:members/2] {
		starting.Go(func() { testutil.Must(t, p.Close(minute(t))) })
	}
	starting.Wait()
	j.shared(t, slots, members-members/2)
	j.report(t, "ten join at once, five leave at once")
}

// churn releases and acquires slots without end, so that at every moment some claim is
// on its way.
func (p *process) churn(ctx context.Context, slots []string) *sync.WaitGroup {
	var all sync.WaitGroup
	for _, slot := range slots {
		all.Go(func() {
			for ctx.Err() == nil {
				tn, err := p.Acquire(ctx, slot)
				if err != nil {
					continue
				}
				rctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
				_ = tn.Release(rctx)
				cancel()
			}
		})
	}
	return &all
}

// Brokers die under a group that claims all the time: its coordinator, and the leader
// of its claims log, in the middle of an append.
func TestTokensWhenBrokersDie(t *testing.T) {
	const slots = 6
	b := newBed(t, slots)
	b.cluster.StartedOnly(t, "kills servers")
	j := newJudge(t)
	p := b.process(t, "p", j, func(c *kafka.Config) { c.Timing.TTL = 8 * time.Second })
	var list []string
	for i := range slots {
		list = append(list, b.slot(i))
	}
	claims := func() int {
		j.mu.Lock()
		defer j.mu.Unlock()
		return j.claims
	}
	for round := range testutil.Sized(1, 5) {
		for _, of := range []string{"coordinator", "leader"} {
			ctx, stop := context.WithCancel(t.Context())
			churning := p.churn(ctx, list)
			before := claims()
			testutil.Until(t, time.Minute, "claims are made", func() bool { return claims() > before+20 })
			node := b.broker(t, of)
			testutil.Must(t, b.cluster.Node(node).Kill())
			after := claims()
			began := time.Now()
			testutil.Until(t, time.Minute, "claims are made without the "+of, func() bool { return claims() > after+20 })
			testutil.Figure(t, "round %d: claims go on %v after the %s of the group was killed", round, time.Since(began).Round(10*time.Millisecond), of)
			testutil.Must(t, b.cluster.Heal(t.Context()))
			after = claims()
			testutil.Until(t, time.Minute, "claims are made when it is back", func() bool { return claims() > after+20 })
			stop()
			churning.Wait()
		}
	}
	j.report(t, "coordinator and leader of the claims log killed under churn")
}

// broker returns which broker coordinates the group, or leads its claims log.
func (b *bed) broker(t testing.TB, of string) (node int) {
	t.Helper()
	testutil.Until(t, time.Minute, "the group has a "+of, func() bool {
		node = -1
		if of == "leader" {
			topics, err := b.admin.ListTopics(minute(t), b.claimsTopic())
			if err == nil && len(topics[b.claimsTopic()].Partitions) == 1 {
				node = int(topics[b.claimsTopic()].Partitions[0].Leader)
			}
		} else if r := b.admin.FindGroupCoordinators(minute(t), b.cfg.Group); r[b.cfg.Group].Err == nil {
			node = int(r[b.cfg.Group].NodeID)
		}
		return node >= 0
	})
	return node
}
