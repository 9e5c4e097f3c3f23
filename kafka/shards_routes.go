package kafka

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/tenure-go/tenure/internal/sharding/plan"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/kafka/internal/slotname"
	"github.com/tenure-go/tenure/ownership"
)

// shardRoutes answers routing queries from an Observer's cached view.
type shardRoutes struct{ observer *Observer }

func (r *shardRoutes) Size() int { return r.observer.cfg.Slots }

func (r *shardRoutes) Close(ctx context.Context) error { return r.observer.Close(ctx) }

func (r *shardRoutes) NextChange() <-chan struct{} { return r.observer.nextChange() }

func (r *shardRoutes) slot(shard int) string {
	return slotname.Join(r.observer.cfg.Topics[0], int32(shard))
}

func (r *shardRoutes) Route(shard int) shardset.Route {
	slot := r.slot(shard)
	h := r.observer.view.Load().holding(slot, slot)
	return shardset.Route{Owner: h.Owner, Address: h.Address, Token: h.Token}
}

func (r *shardRoutes) Members() []shardset.MemberInfo {
	members, owners := r.list(0, r.Size())
	setTargets(members, owners)
	return members
}

func (r *shardRoutes) Reports(first, end int) []shardset.MemberInfo {
	members, _ := r.list(first, end)
	return members
}

// list returns the owner of each shard from first up to end, and the members with their counts of those shards. An owner is a
// member even if the group's list lacks it.
func (r *shardRoutes) list(first, end int) (members []shardset.MemberInfo, owners []ownership.Owner) {
	v := r.observer.view.Load()
	byOwner := map[ownership.Owner]shardset.MemberInfo{}
	for _, m := range v.Members {
		if owner := ownership.ParseOwner(m.Owner); m.Owner != "" {
			byOwner[owner] = shardset.MemberInfo{Owner: owner, Address: m.Address}
		}
	}
	owners = make([]ownership.Owner, end-first)
	for i := range owners {
		if route := r.Route(first + i); route.Token.Valid() {
			owners[i] = route.Owner
			byOwner[route.Owner] = shardset.MemberInfo{Owner: route.Owner, Address: route.Address, Shards: byOwner[route.Owner].Shards + 1}
		}
	}
	v.addReports(byOwner)
	members = slices.SortedFunc(maps.Values(byOwner), func(a, b shardset.MemberInfo) int {
		return cmp.Or(b.Shards-a.Shards, cmp.Compare(a.Owner.String(), b.Owner.String()))
	})
	return members, owners
}

// addReports adds the reports of the listed members, and the members on probation.
func (v *groupView) addReports(members map[ownership.Owner]shardset.MemberInfo) {
	values, _ := v.log.Hints(context.Background(), slotgroup.ReportScope) // It reads memory.
	for key, value := range values {
		var report slotgroup.StoredReport
		if json.Unmarshal([]byte(value), &report) != nil || !report.Known() {
			continue
		}
		owner := ownership.ParseOwner(key)
		m, listed := members[owner]
		if !listed && !report.Probation {
			continue
		}
		m.Owner = owner
		m.Address = report.Address
		m.Report = report.Report
		m.Report.Probation = !listed
		members[owner] = m
	}
}

// setTargets plans as the group's leader does. Without refusals, the sticky assignor reaches the same counts.
func setTargets(members []shardset.MemberInfo, owners []ownership.Owner) {
	size := len(owners)
	candidates := make([]plan.Member, len(members))
	index := map[ownership.Owner]int{{}: plan.None}
	for i, m := range members {
		index[m.Owner] = i
		candidates[i] = m.Report.Candidate(plan.Member{Weight: 1, Cap: size}, size)
		if m.Report.Probation {
			candidates[i].Cap = 0
		}
	}
	indexes := make([]int, size)
	for shard, owner := range owners {
		indexes[shard] = index[owner]
	}
	for i, target := range plan.New(candidates, indexes).Targets {
		members[i].Target = target
	}
}

func (r *shardRoutes) Request(ctx context.Context, request shardset.Request) error {
	v := r.observer.view.Load()
	ctx, cancel := context.WithTimeout(ctx, kclient.StepTimeout(r.observer.cfg.Timing.RequestTimeout))
	defer cancel()
	return appendOutcome(v.log.PutHint(ctx, request.Hint(requestScope)))
}

// Suspects implements shardset.CrashReader.
func (r *shardRoutes) Suspects(ctx context.Context) (map[int]bool, error) {
	return quarantine.Suspects(ctx, r.observer.view.Load().log, quarantine.TopicsScope(r.observer.cfg.Topics))
}
