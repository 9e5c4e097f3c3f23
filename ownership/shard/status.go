package shard

import (
	"context"
	"fmt"
	"slices"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/ownership"
)

// State says whether a shard's work runs.
type State string

// The states of a shard.
const (
	Unowned  State = "unowned"
	Starting State = State(supervise.Starting) // Its state is loading.
	Running  State = State(supervise.Running)
	Failing  State = State(supervise.Failing) // Its work failed, exceeded Timing.Stall or released the tenure, and has not recovered, or it is quarantined.
	Stalled  State = State(supervise.Stalled) // Its work ignores its cancellation, and has not returned.
)

// Status describes one shard.
type Status struct {
	// Route is zero if the shard has no owner. It can be zero for a Failing or Stalled shard.
	Route
	State State
	// Error is the start of the last error of a Failing or Stalled shard. Another process wrote it, so treat it as text.
	Error string
}

// String returns the state and the error.
func (s Status) String() string {
	if s.Error == "" {
		return string(s.State)
	}
	return fmt.Sprintf("%s (%q)", s.State, s.Error)
}

// Statuses returns the status of each shard, from the cache.
func (r *Router) Statuses() []Status { return statuses(r.view) }

func statuses(view shardset.Routes) []Status {
	return statusRange(view, 0, view.Size())
}

func (r *Router) status(shard int) Status { return statusRange(r.view, shard, shard+1)[0] }

// statusRange takes the state of a shard from its owner. Without an owner, it takes it from a member on which the shard failed.
func statusRange(view shardset.Routes, first, end int) []Status {
	list := make([]Status, end-first)
	for i := range list {
		list[i] = Status{Route: Route(view.Route(first + i)), State: Unowned}
		if list[i].Token.Valid() {
			list[i].State = Running
		}
	}
	for _, m := range view.Reports(first, end) {
		for shard, c := range m.Report.Conditions(end) {
			if shard < first || c.State == "" {
				continue
			}
			s := &list[shard-first]
			if s.Owner == m.Owner || s.State == Unowned && c.State != supervise.Starting {
				s.State = State(c.State)
				s.Error = c.Error
			}
		}
	}
	return list
}

// RequestMove asks a shard's owner to hand the shard to another member, as in a rebalance. from is the route that Lookup
// returned; a later tenure is never affected. The shard may be exchanged for another one to keep the balance. Without
// another member, it restarts on its owner after 5 s. A move also ends a quarantine.
//
// RequestMove returns when the request is stored; [Router.Await] waits for the result. It needs the permission to write
// that a member has. [ownership.ErrUnknown] means that the request may have been stored.
func (r *Router) RequestMove(ctx context.Context, shard int, from Route) error {
	if err := r.checkCall(ctx, shard); err != nil {
		return err
	}
	if !from.Token.Valid() {
		return ownership.Invalid("from", "empty", "must name the shard's owner", "get it from Lookup")
	}
	if err := r.view.Request(ctx, shardset.Request{Member: from.Owner.String(), Shard: shard, Token: from.Token}); err != nil {
		return fmt.Errorf("moving shard %d of %s: %w", shard, r.name, err)
	}
	return nil
}

// RequestDrain asks a member to drain, as [Member.Drain] does. Its process keeps running and routing, and takes no shards
// until it is restarted. The result and the permissions are as for [Router.RequestMove].
func (r *Router) RequestDrain(ctx context.Context, member ownership.Owner) error {
	if ctx == nil {
		return ctxutil.ErrNil
	}
	if !slices.ContainsFunc(r.view.Members(), func(m shardset.MemberInfo) bool { return m.Owner == member }) {
		return ownership.Invalid("member", fmt.Sprintf("%.300q", member), "must be a live member of "+r.name, "get it from Members")
	}
	if err := r.view.Request(ctx, shardset.Request{Member: member.String(), Drain: true}); err != nil {
		return fmt.Errorf("draining %q in %s: %w", member, r.name, err)
	}
	return nil
}

// Sets returns the sorted names of a backend's sets, including those without members. On Cassandra it scans the shard
// table. On Kafka it lists the topics that the process may describe.
func Sets(ctx context.Context, backend Backend) ([]string, error) {
	if ctx == nil {
		return nil, ctxutil.ErrNil
	}
	lister, ok := backend.(shardset.Lister)
	if !ok {
		return nil, ownership.Invalid("backend", fmt.Sprintf("%T", backend), "must come from an adapter", "pass the result of a Shards function")
	}
	names, err := lister.Sets(ctx)
	if err != nil {
		return nil, fmt.Errorf("listing the shard sets: %w", err)
	}
	slices.Sort(names)
	return names, nil
}
