package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

func (a *app) revokeCommand() *cobra.Command {
	var yes, force bool
	cmd := resourceCommand("revoke", "Ask the owner to give a resource or shard up, and wait until it has", func(ctx context.Context, resource string) error {
		if force && a.Backend == a.Kafka.Name {
			return console.UsageError("--force is not available on Kafka, where removing a live member would allow two owners; stop the owner's process instead")
		}
		scans := a.ScanLimit(ctx, time.Minute)
		found, err := a.lookUp(a.Bounded(ctx, time.Minute), resource)
		switch {
		case err != nil:
			return err
		case found.shard != nil && force:
			return console.UsageError("--force is not available for a shard; revoke it without --force, or stop its owner's process, whose shards then move within a TTL")
		case found.shard != nil:
			return a.revokeShard(ctx, *found.shard, yes)
		case found.shardsDenied != nil:
			a.Notice("shard sets were not checked: %v", found.shardsDenied)
		}
		t := found.target
		h := found.holder
		if h.Vacant() {
			a.Notice("%q is vacant, so there is nothing to revoke", resource)
			return console.PrintRows(a.holderTable(), newHolderRow(h, t.group))
		}
		if err := a.describeRevocation(scans, t, h, force); err != nil {
			return err
		}
		if err := a.Confirm(yes); err != nil {
			return err
		}
		return a.revoke(a.Bounded(ctx, time.Minute), t, h, force)
	})
	cmd.Long = `Ask the owner to give a resource or shard up, and wait until it has.

If no other process waits, the same owner can acquire it again. A frozen owner loses it after the TTL.
With Kafka's Slots, the whole slot moves, and a rebalance can move it back.

--force is for an owner on Cassandra that keeps renewing but does not release. It ends all that owner's tenures,
and does not wait. Successors start about one TTL later. Work that ignores its cancellation still runs beside them,
so stop the process instead unless its writes are fenced. --force is refused for a shard, and on Kafka.

On Kafka, and after --force, the other commands show the owner as revoked while it may still run. In JSON,
"held" stays true and "revoked" is set. After --force, "revoked_until" is the time for which successors wait.`
	console.AddYesFlag(cmd.Flags(), &yes)
	cmd.Flags().BoolVar(&force, "force", false, "on Cassandra, end the owner's session and all its tenures, and show until when they may run")
	return cmd
}

const maxAffectedShown = 20

func (a *app) describeRevocation(scans console.ScanLimit, t target, h ownership.Holder, force bool) error {
	a.Notice("revoking %q from %s (token %d)", h.Resource, h.Owner, h.Token)
	affects := func(string) bool { return true }
	if o, ok := t.Observer.(*kafka.Observer); ok && !access.Of(o).Queued() {
		slot, _ := access.Of(o).Slot(h.Resource)
		a.Notice("group %s rebalances, and slot %s moves to another member if there is one", t.group, slot)
		affects = func(resource string) bool {
			other, _ := access.Of(o).Slot(resource)
			return other == slot
		}
	} else if !force {
		a.Notice("no other resource is affected")
		return nil
	}
	var holders []ownership.Holder
	err := scans.Run(func(ctx context.Context, progress func()) (err error) {
		holders, _, err = backend.ScanHolders(ctx, t.Observer, progress)
		return err
	})
	if err != nil {
		return err
	}
	affected := 0
	for _, other := range holders {
		if other.Owner == h.Owner && other.Resource != h.Resource && affects(other.Resource) {
			if affected++; affected <= maxAffectedShown {
				a.Notice("the owner also loses %q", other.Resource)
			}
		}
	}
	if affected == 0 {
		a.Notice("no other resource is affected")
	} else if affected > maxAffectedShown {
		a.Notice("and %d more", affected-maxAffectedShown)
	}
	return nil
}

func (a *app) revoke(ctx context.Context, t target, h ownership.Holder, force bool) error {
	if now, err := t.Holder(ctx, h.Resource); err != nil {
		return err
	} else if now.Token != h.Token {
		return errors.New("the holder has changed meanwhile, so nothing was revoked")
	}
	if err := t.backend.Revoke(ctx, t.group, h, force); err != nil {
		return err
	}
	for now, err := range t.Watch(ctx, h.Resource) {
		if err == nil && (now.Token != h.Token || force && now.Revoked) {
			return console.PrintRows(a.holderTable(), newHolderRow(now, t.group))
		}
	}
	return fmt.Errorf("%w: the revocation is stored, but %s has not released the resource; wait, or stop that process", context.Cause(ctx), h.Owner)
}
