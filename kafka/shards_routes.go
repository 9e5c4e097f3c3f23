package kafka

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/tenure-go/tenure/internal/shardset"
	"github.com/tenure-go/tenure/ownership"
)

// shardRoutes answers routing queries from an Observer's cached view.
type shardRoutes struct{ observer *Observer }

func (r shardRoutes) Size() int { return r.observer.cfg.Slots }

func (r shardRoutes) Close(ctx context.Context) error { return r.observer.Close(ctx) }

func (r shardRoutes) Route(shard int) shardset.Route {
	slot := slotName(r.observer.cfg.Topics[0], int32(shard))
	h := r.observer.view.Load().holding(slot, slot)
	return shardset.Route{Owner: h.Owner, Address: h.Address, Token: h.Token}
}

func (r shardRoutes) Members() []shardset.MemberInfo {
	byOwner := map[ownership.Owner]shardset.MemberInfo{}
	for _, m := range r.observer.view.Load().members {
		if owner := ownership.ParseOwner(m.Owner); m.Owner != "" {
			byOwner[owner] = shardset.MemberInfo{Owner: owner, Address: m.Address}
		}
	}
	for shard := range r.Size() {
		if route := r.Route(shard); route.Token.Valid() {
			byOwner[route.Owner] = shardset.MemberInfo{Owner: route.Owner, Address: route.Address, Shards: byOwner[route.Owner].Shards + 1}
		}
	}
	members := slices.SortedFunc(maps.Values(byOwner), func(a, b shardset.MemberInfo) int {
		return cmp.Or(b.Shards-a.Shards, cmp.Compare(a.Owner.String(), b.Owner.String()))
	})
	for i := range members { // The sticky assignor leaves the remainder with the fullest members.
		members[i].Target = (r.Size() + len(members) - 1 - i) / len(members)
	}
	return members
}
