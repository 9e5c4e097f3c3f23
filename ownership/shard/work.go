package shard

import (
	"context"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/ownership"
)

// Work runs one shard, numbered from 0, while this member owns it. It never runs twice at once for one shard in one member.
//
//   - ctx is cancelled when the shard moves or its ownership is in doubt, and Work must then return. During a planned move
//     or Close it can first commit, with [ownership.Tenure.CommitContext].
//   - If ownership was in doubt and is confirmed, Work starts again with the same token.
//   - If Work returns an error or panics, the member calls OnTrouble and restarts Work after a backoff. Other shards are
//     unaffected.
//   - If Work keeps failing or stalling (see Timing.Stall) while work on another member runs, the shard moves. If Work releases
//     its tenure, the shard moves at once. If no member can run the shard, Work is retried with backoff.
//   - Work also counts as failing while a fence that it calls under ctx has had no answer from its storage for 7 s.
//   - If Work keeps crashing its process, the shard is held back; see [ownership.ErrQuarantined].
//   - If Work returns nil, the member keeps the shard for [Member.Do].
type Work func(ctx context.Context, shard int, t *ownership.Tenure) error

// serve implements shardset.Serve.
func (m *Member) serve(owned context.Context, shard int, t *ownership.Tenure) {
	owned = m.watchStorage(ctxutil.WithValues(owned, m.values), shard)
	m.health.Run(owned, supervise.Work{
		Loads:  m.loads,
		Shard:  shard,
		Tenure: t,
		Enter: func(ctx context.Context) (leave func(), err error) {
			if err := m.admit(ctx, shard, t); err != nil {
				return nil, err
			}
			scope := m.newRequestScope(ctx, ctx, shard, t, false)
			open := m.tenures.open(scope, t)
			return func() {
				m.tenures.close(open)
				m.health.Quarantine.Leave(t.CommitContext(), shard)
			}, nil
		},
		Attempt: func(ctx context.Context) error {
			err := m.work(ctx, shard, t)
			if err == nil && ctx.Err() == nil {
				m.health.Succeeded(shard)
				m.health.Idle(ctx, t, nil)
			}
			return err
		},
		OnFailure: func(f supervise.Failure) (giveUp bool) {
			m.report(f.Trouble(t))
			return false
		},
		OnTrouble: m.report,
		OnRecovery: func() {
			hookutil.ReportRecovery(m.hooks, ownership.RecoveryEvent{Resource: t.Resource(), Owner: t.Owner()})
		},
	})
}

// admit waits while the shard is suspected of crashing its owners.
func (m *Member) admit(ctx context.Context, shard int, t *ownership.Tenure) error {
	held := func(hold quarantine.Hold) string {
		m.health.Held(shard, hold)
		return "deploy a fix, or try it again with 'tenure revoke'"
	}
	return m.health.Quarantine.Admit(ctx, quarantine.Work{Shard: shard, Tenure: t, Held: held, Report: m.report})
}

func (m *Member) reportFailure(t *ownership.Tenure, attempt int, err error) {
	m.report(ownership.TroubleEvent{Kind: ownership.TroubleWorkFailed, Resource: t.Resource(), Owner: t.Owner(), Attempt: attempt, Err: err})
}

func (m *Member) report(e ownership.TroubleEvent) {
	hookutil.Report(m.hooks, e)
}
