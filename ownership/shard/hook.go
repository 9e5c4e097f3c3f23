package shard

import (
	"context"
	"sync"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/ownership"
)

// HookBalance is called by each [Member] every Timing.RenewEvery, and when it closes. Add it to the backend's hooks.
type HookBalance interface {
	OnBalance(BalanceEvent)
}

func init() { hookutil.Register[HookBalance]() }

// BalanceEvent is one member's cached view of its set.
type BalanceEvent struct {
	Set     string
	Owner   ownership.Owner // the reporting member
	Surplus int             // shards that members own beyond their targets
	Unowned int             // shards without a live owner
	Closed  bool            // the member has closed; the counts are 0

	// The shards in each [State] other than Running. A failing or stalled shard can also be unowned.
	Starting, Failing, Stalled int
}

// reportingView stops the balance reports when it closes.
type reportingView struct {
	shardset.View
	stop func()
}

func (v reportingView) Close(ctx context.Context) error {
	v.stop()
	return v.View.Close(ctx)
}

// reportBalance calls HookBalance until the returned view is closed.
func (m *Member) reportBalance(set string) shardset.View {
	ctx, cancel := context.WithCancel(context.Background())
	var reporters sync.WaitGroup
	ownership.Each(m.hooks, func(h HookBalance) {
		reporters.Go(func() {
			for retry.Sleep(ctx, m.timing.RenewEvery) == nil {
				e := BalanceEvent{Set: set, Owner: m.Owner(), Unowned: m.membership.Size()}
				for _, member := range m.membership.Members() {
					e.Surplus += max(0, member.Shards-member.Target)
					e.Unowned = max(0, e.Unowned-member.Shards)
				}
				for _, status := range statuses(m.membership) {
					switch status.State {
					case Starting:
						e.Starting++
					case Failing:
						e.Failing++
					case Stalled:
						e.Stalled++
					}
				}
				h.OnBalance(e)
			}
			h.OnBalance(BalanceEvent{Set: set, Owner: m.Owner(), Closed: true})
		})
	})
	return reportingView{m.membership, func() { cancel(); reporters.Wait() }}
}
