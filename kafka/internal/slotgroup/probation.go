package slotgroup

import (
	"context"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/sharding/probation"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/ownership"
)

// A process on probation does not join the group. A member that crashes delays every rebalance until its session expires,
// even if it owns nothing.

// restartScope is the scope of the probation's hints in the claims log.
const restartScope = "restart"

// beginProbation reads the open log and sends no request.
func (m *Member) beginProbation(ctx context.Context) (err error) {
	var store hint.Store = claimlog.CurrentHints(m.Log)
	if m.mapping.Slots == 1 && m.role.Health == nil {
		// One slot is a lock. A new member takes nothing from its holder, and must join to learn that the lock is held.
		store = new(hint.Memory)
	}
	p, err := probation.Begin(ctx, probation.Config{
		Store:  store,
		Scope:  restartScope,
		Self:   m.owner,
		Build:  quarantine.Build(),
		Timing: m.timing,
		Group:  m.describeForProbation,
		Admit:  m.admit,
		Warn:   m.reportCrash,
	})
	if err != nil {
		return err
	}
	m.onProbation.Store(p.Waits())
	m.mu.Lock()
	defer m.mu.Unlock()
	m.probation = p
	return nil
}

func (m *Member) reportCrash(err error) {
	m.ReportTrouble(ownership.TroubleEvent{Kind: ownership.TroubleCrash, Resource: m.cfg.Group, Attempt: 1, Err: err})
}

// OnProbation reports whether the process still waits to join the group.
func (m *Member) OnProbation() bool { return m.onProbation.Load() }

// admit joins the group: kgo joins as soon as it has a topic to consume.
func (m *Member) admit() {
	m.onProbation.Store(false)
	m.cl.AddConsumeTopics(m.clientTopics()...)
}

func (m *Member) describeForProbation(ctx context.Context) (probation.Group, error) {
	described, err := m.groupInfo(m.cl).Describe(ctx)
	group := probation.Group{Degraded: m.role.Degraded != nil && m.role.Degraded()}
	for _, member := range described.Members {
		group.Members = append(group.Members, ownership.ParseOwner(member.Owner))
	}
	if described.Hidden {
		group.Members = append(group.Members, ownership.Owner{})
	}
	return group, err
}
