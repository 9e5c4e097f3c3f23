package main

import (
	"context"

	"github.com/spf13/cobra"
)

func (a *app) shardsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "shards [NAME]", Aliases: []string{"shard"}, Short: "List the shard sets, or show the members of one", Args: cobra.MaximumNArgs(1),
	}
	showRoutes := cmd.Flags().Bool("routes", false, "show the owner and state of each shard")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) > 0:
			return a.printSet(a.bounded(cmd.Context(), defaultTimeout), args[0], *showRoutes)
		case *showRoutes:
			return usageError("--routes needs the name of a set")
		}
		return a.printSets(cmd.Context())
	}
	return cmd
}

func (a *app) printSets(ctx context.Context) error {
	return a.printListing(ctx, a.setTable(), func(b backend, t *table) error {
		sets, err := b.shardSets(a.bounded(ctx, defaultTimeout))
		if err != nil {
			return err
		}
		return a.eachSet(ctx, sets, func(set shardSet) error { return t.add(newSetRow(set)) })
	})
}

func (a *app) printSet(ctx context.Context, name string, showRoutes bool) error {
	b, err := a.connect(ctx)
	if err != nil {
		return err
	}
	set, err := a.openSet(ctx, b, name)
	if err != nil {
		return err
	}
	if !showRoutes {
		return printRows(a.shardMemberTable(), balanceRows(set)...)
	}
	revoked, err := b.revokedShards(ctx, set.group)
	if err != nil {
		return err
	}
	routes := make([]routeRow, set.Size())
	for number, status := range set.Statuses() {
		routes[number] = newRouteRow(number, status)
		routes[number].Revoked = revoked[status.Token]
	}
	return printRows(a.routeTable(), routes...)
}

func balanceRows(set shardSet) (rows []shardMemberRow) {
	unowned := set.Size()
	for _, m := range set.Members() {
		rows = append(rows, newShardMemberRow(m))
		unowned -= m.Shards
	}
	if unowned > 0 {
		rows = append(rows, shardMemberRow{Shards: unowned, State: "unowned"})
	}
	return rows
}

func (a *app) printShard(ctx context.Context, b backend, ref shardRef) error {
	revoked, err := b.revokedShards(ctx, ref.set.group)
	if err != nil {
		return err
	}
	r := newShardRow(ref, ref.status())
	r.Revoked = revoked[r.Token]
	return printRows(a.shardTable(), r)
}
