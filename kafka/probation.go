package kafka

import (
	"context"

	"github.com/tenure-go/tenure/internal/hint"
	"github.com/tenure-go/tenure/internal/probation"
	"github.com/tenure-go/tenure/ownership"
)

// A process on probation does not join the group. A member that crashes delays every rebalance until its session expires,
// even if it owns nothing.

// restartScope is the scope of the probation's hints in the claims log.
const restartScope = "restart"

// beginProbation reads the open log and sends no request.
func (o *Ownership) beginProbation(ctx context.Context) (err error) {
	var store hint.Store = logHints{o.currentLog}
	if o.cfg.Slots == 1 && !o.cfg.shardSet {
		// One slot is a lock. A new member takes nothing from its holder, and must join to learn that the lock is held.
		store = new(hint.Memory)
	}
	p, err := probation.Begin(ctx, probation.Config{
		Store:  store,
		Scope:  restartScope,
		Self:   o.owner,
		Timing: o.timing,
		Group:  o.describeForProbation,
		Admit:  o.admit,
		Warn: func(err error) {
			o.reportTrouble(ownership.TroubleEvent{Resource: o.cfg.Group, Attempt: 1, Err: err})
		},
	})
	if err != nil {
		return err
	}
	o.onProbation.Store(p.Waits())
	o.mu.Lock()
	defer o.mu.Unlock()
	o.probation = p
	return nil
}

// admit joins the group: kgo joins as soon as it has a topic to consume.
func (o *Ownership) admit() {
	o.onProbation.Store(false)
	o.cl.AddConsumeTopics(o.cfg.Topics...)
}

func (o *Ownership) describeForProbation(ctx context.Context) (probation.Group, error) {
	described, err := o.cfg.groupInfo(o.cl).Describe(ctx)
	group := probation.Group{Degraded: o.callbacks.degraded != nil && o.callbacks.degraded()}
	for _, m := range described.Members {
		group.Members = append(group.Members, ownership.ParseOwner(m.Owner))
	}
	if described.Hidden {
		group.Members = append(group.Members, ownership.Owner{})
	}
	return group, err
}
