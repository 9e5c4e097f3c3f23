package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/ownership/shard"
)

func (a *app) moveCommand() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "move SET/NUMBER", Short: "Move a shard to another member, and wait until it has moved",
		Long: "Move a shard to another member, and wait until it has moved. Another shard may move the other way.\n" +
			"After a timeout, the request can still take effect for 2 minutes. Repeating the command is safe.",
		Args: cobra.ExactArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
	}
	console.AddYesFlag(cmd.Flags(), &yes)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		set, number, ok := parseShardName(args[0])
		if !ok {
			return console.UsageError("the shard is %.60q: it must be SET/NUMBER, such as orders/7", args[0])
		}
		reading := a.Bounded(cmd.Context(), time.Minute)
		b, err := a.Connect(reading)
		if err != nil {
			return err
		}
		ref, err := a.openShard(reading, b, set, number)
		if err != nil {
			return err
		}
		return a.moveShard(cmd.Context(), ref, yes)
	}
	return cmd
}

// moveShard fails unless the shard reaches another member.
func (a *app) moveShard(ctx context.Context, ref shardRef, yes bool) error {
	from := ref.status()
	if !from.Token.Valid() {
		return fmt.Errorf("%s has no owner, so there is nothing to move; it is %v", ref, from)
	}
	checkReceiver := func() error {
		if err := ref.set.checkReceivers(from.Owner, 1); err != nil {
			return fmt.Errorf("nothing was moved: %w, or restart the shard on its owner with 'tenure revoke %s'", err, ref)
		}
		return nil
	}
	if err := checkReceiver(); err != nil {
		return err
	}
	a.describeMove(ref, from)
	if err := a.Confirm(yes); err != nil {
		return err
	}
	if err := checkReceiver(); err != nil { // The answer may have taken long.
		return err
	}
	to, err := a.handOver(a.Bounded(ctx, time.Minute), ref, from.Route)
	if err == nil && to.Owner == from.Owner {
		return errors.New("no other member took the shard; see 'tenure status shards " + ref.set.Name() + "'")
	}
	return err
}

// revokeShard also accepts a restart on the same owner, as the revocation of a plain resource does.
func (a *app) revokeShard(ctx context.Context, ref shardRef, yes bool) error {
	from := ref.status()
	if !from.Token.Valid() {
		a.Notice("%s has no owner, so there is nothing to revoke", ref)
		return console.PrintRows(a.shardTable(), newShardRow(ref, from))
	}
	if ref.set.checkReceivers(from.Owner, 1) == nil {
		a.describeMove(ref, from)
	} else {
		a.Notice("revoking %s from %s (token %d); it is %v", ref, from.Owner, from.Token, from)
		a.Notice("no healthy member can take it, so it stops, and may restart on its owner after about 5 s")
	}
	if err := a.Confirm(yes); err != nil {
		return err
	}
	_, err := a.handOver(a.Bounded(ctx, time.Minute), ref, from.Route)
	return err
}

func (a *app) describeMove(ref shardRef, from shard.Status) {
	a.Notice("moving %s from %s (token %d); it is %v", ref, from.Owner, from.Token, from)
	a.Notice("another shard may move the other way, to keep the balance")
}

// handOver ends a tenure, waits for the next one, and prints the result.
func (a *app) handOver(ctx context.Context, ref shardRef, from shard.Route) (to shard.Route, _ error) {
	if now, _ := ref.set.Lookup(ref.number); now.Token != from.Token {
		return shard.Route{}, errors.New("the owner has changed meanwhile, so nothing was moved")
	}
	err := a.carryOut(ctx, request{
		send: func(ctx context.Context) error { return ref.set.RequestMove(ctx, ref.number, from) },
		pending: func() string {
			status := ref.status()
			to = status.Route
			switch {
			case to.Token > from.Token:
				return ""
			case to.Token.Valid():
				return fmt.Sprintf("%q still owns %s, which is %v", to.Owner, ref, status)
			}
			return fmt.Sprintf("%s has no new owner yet", ref)
		},
	})
	if err != nil {
		return shard.Route{}, err
	}
	if to.Owner == from.Owner {
		a.Notice("%s has restarted on %s", ref, to.Owner)
	} else {
		a.Notice("%s has moved to %s", ref, to.Owner)
	}
	return to, console.PrintRows(a.shardTable(), newShardRow(ref, ref.status()))
}
