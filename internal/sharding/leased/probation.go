package leased

import (
	"context"
	"slices"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/sharding/probation"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/ownership"
)

// beginProbation must precede the member's first record, to which the others reply.
func (m *member) beginProbation(ctx context.Context) (err error) {
	m.probation, err = probation.Begin(ctx, probation.Config{
		Store:  m.store,
		Scope:  "restarts/" + m.set.name,
		Self:   m.Self(),
		Build:  quarantine.Build(),
		Timing: m.cfg.Timing,
		Group:  m.group,
		Admit:  func() { m.update(func() { m.onProbation = false }) },
		Warn:   m.reportCrash,
	})
	if err == nil {
		m.onProbation = m.probation.Waits()
	}
	return err
}

func (m *member) group(context.Context) (probation.Group, error) {
	s := m.latest.Load()
	return probation.Group{Members: s.takers(), Degraded: shardset.Degraded(m)}, nil
}

// noticeNewMembers tells the probation when the members have changed.
func (b *balancer) noticeNewMembers(s *snapshot) {
	if !slices.Equal(s.members, b.known) {
		b.known = s.members
		b.probation.Notice()
	}
}

func (m *member) reportCrash(err error) {
	hookutil.Report(m.cfg.Hooks, ownership.TroubleEvent{Kind: ownership.TroubleCrash, Resource: m.set.name, Owner: m.Self(), Attempt: 1, Err: err})
}
