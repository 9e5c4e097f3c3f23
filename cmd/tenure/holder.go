package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// resourceCommand is a command whose only argument is a resource.
func resourceCommand(name, short string, run func(ctx context.Context, resource string) error) *cobra.Command {
	return &cobra.Command{
		Use: name + " RESOURCE", Short: short, Args: cobra.ExactArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error { return run(cmd.Context(), args[0]) },
	}
}

func (a *app) holderCommand() *cobra.Command {
	cmd := resourceCommand("holder", "Show who holds a resource and who waits for it", func(ctx context.Context, resource string) error {
		ctx = a.Bounded(ctx, console.DefaultTimeout)
		found, err := a.lookUp(ctx, resource)
		switch {
		case err != nil:
			return err
		case found.shard != nil: // Shards have no queue.
			return a.printShard(ctx, found.target.backend, *found.shard)
		}
		return a.printQueue(ctx, found.target, found.holder)
	})
	cmd.Long = `Show who holds a resource and who waits for it. SET/NUMBER names a shard, unless a resource of that name is held.

SINCE, in JSON "since", is the start of the tenure. It is left out if Kafka has compacted the records that tell it.

Waiters are shown on Cassandra and in Kafka's queue mode. The table has the first 20. JSON has all of them in
"waiters", with "position", "owner" and "since", by the waiter's clock. If they cannot be read, the command
warns, sets "waiters_unknown", and exits with 0.`
	return cmd
}

// lookup is what a name refers to: a plain resource, or else a shard.
type lookup struct {
	target target
	holder ownership.Holder
	shard  *shardRef
	// shardsDenied is set if the name may be that of a shard which the role cannot read.
	shardsDenied error
}

// lookUp prefers a held resource to a shard of the same name.
func (a *app) lookUp(ctx context.Context, resource string) (found lookup, err error) {
	found.target, err = a.locate(ctx, resource)
	if err == nil {
		found.holder, err = found.target.Holder(ctx, resource)
	} else if errors.Is(err, backend.ErrNeverHeld) {
		found.holder.Resource = resource
		err = nil
	}
	set, number, isShardName := parseShardName(resource)
	// In a set's own group, any name hashes to one of the slots, so its holder means nothing.
	_, inSetGroup := kafkaname.CutShardSet(found.target.group, set)
	held := !found.holder.Vacant() && !inSetGroup
	// A --group with only shard sets has no claims topic, and a role for shard sets cannot read other resources.
	failed := err != nil && !errors.Is(err, ownership.ErrInvalid) && !backend.IsDenied(err)
	if !isShardName || held || failed || found.target.backend == nil {
		return found, err
	}
	switch ref, shardErr := a.openShard(ctx, found.target.backend, set, number); {
	case shardErr == nil:
		found.shard = &ref
		return found, nil
	case backend.IsDenied(shardErr):
		found.shardsDenied = shardErr
	case !errors.Is(shardErr, ownership.ErrInvalid): // The set may exist.
		a.Notice("shard sets were not checked: %v", shardErr)
	}
	return found, err
}

// readHolder is lookUp for the commands that cannot show a shard.
func (a *app) readHolder(ctx context.Context, resource string) (target, ownership.Holder, error) {
	found, err := a.lookUp(ctx, resource)
	if found.shard != nil {
		err = fmt.Errorf("%q is a shard; see 'tenure status shards %s --routes'", resource, found.shard.set.Name())
	}
	return found.target, found.holder, err
}

type changeRow struct {
	Time time.Time `json:"time"`
	holderRow
}

func (r changeRow) Cells() []string {
	return []string{console.FormatTime(r.Time), console.NonZero(r.Token), cmp.Or(r.Owner, "(vacant)") + r.Note()}
}

func (a *app) watchCommand() *cobra.Command {
	cmd := resourceCommand("watch", "Show the holder of a resource and every change, until interrupted", func(ctx context.Context, resource string) error {
		ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
		defer stop()
		if err := a.watch(ctx, resource); ctx.Err() == nil {
			return err
		}
		return nil
	})
	cmd.Long = cmd.Short + ".\nIt can miss a short tenure. For a shard, use 'tenure holder' or 'tenure status shards'."
	return cmd
}

func (a *app) watch(ctx context.Context, resource string) error {
	t, first, err := a.readHolder(a.Bounded(ctx, console.DefaultTimeout), resource)
	if err != nil {
		return err
	}
	out := a.Table("TIME", "TOKEN", "OWNER")
	out.Widen(1, len(kafka.MaxTokenFloor.String())) // Later rows cannot widen earlier ones.
	show := func(h ownership.Holder) error {
		return console.PrintRows(out, changeRow{time.Now(), newHolderRow(h, t.group)})
	}
	if err := show(first); err != nil {
		return err
	}
	if t.Observer == nil {
		if t, err = a.awaitGroup(ctx, t.backend, resource); err != nil {
			return err
		}
	}
	last, failing := first, false
	var shown console.Remedies
	for h, err := range t.Watch(ctx, resource) {
		switch {
		case errors.Is(err, ownership.ErrInvalid) || backend.IsDenied(err):
			return err
		case err != nil && shown.IsNews(err, !failing):
			a.Notice("%s; retrying", console.ErrorText(err))
		case err == nil && (h.Token != last.Token || h.Revoked != last.Revoked || failing):
			if err := show(h); err != nil {
				return err
			}
			last = h
		}
		failing = err != nil
	}
	return nil
}

// awaitGroup waits until a group has held the resource. Like the watch itself, it outlasts an outage.
func (a *app) awaitGroup(ctx context.Context, b backend.Backend, resource string) (target, error) {
	backoff := retry.Backoff{Min: time.Second, Max: 10 * time.Second}
	var shown console.Remedies
	for failing := false; backoff.Wait(ctx) == nil; {
		t, err := a.locateIn(ctx, b, resource)
		_, usage := errors.AsType[console.ExitError](err)
		if err == nil || usage || errors.Is(err, ownership.ErrInvalid) || backend.IsDenied(err) || ctx.Err() != nil {
			return t, err
		}
		failed := !errors.Is(err, backend.ErrNeverHeld)
		if failed && shown.IsNews(err, !failing) {
			a.Notice("%v; retrying", err)
		}
		failing = failed
	}
	return target{}, context.Cause(ctx)
}
