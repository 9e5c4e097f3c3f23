package sinkadmin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
)

func pauseCommand(env *backend.Env) *cobra.Command {
	cmd := setPausedCommand(env, true, "pause", "Stop consuming partitions until 'tenure sink resume', even through restarts")
	cmd.Long = cmd.Short + ".\nA pause is stored for each partition, so repeat it after you add partitions.\n" +
		"Resume before the topic's retention deletes unread records."
	return cmd
}

func resumeCommand(env *backend.Env) *cobra.Command {
	return setPausedCommand(env, false, "resume", "Continue paused partitions, and try quarantined ones again")
}

func setPausedCommand(env *backend.Env, paused bool, name, short string) *cobra.Command {
	r := &repair{Env: env, action: sinkctl.Action(name)}
	cmd := &cobra.Command{Use: name + " GROUP TOPIC[/PARTITION]", Short: short, Args: cobra.ExactArgs(2)}
	console.AddYesFlag(cmd.Flags(), &r.yes) // Nothing is lost, so there is no question. Scripts pass the flag to every sink command.
	_ = cmd.Flags().MarkHidden("yes")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return r.setPaused(env.Bounded(cmd.Context(), time.Minute), args[0], args[1], paused)
	}
	return cmd
}

// setPaused stores a pause or its end, waits until the owners obey, and prints the status.
func (r *repair) setPaused(ctx context.Context, group, target string, paused bool) error {
	if err := r.open(ctx, group); err != nil {
		return err
	}
	partitions, err := r.selectPartitions(ctx, target)
	if err != nil {
		return err
	}
	wanted := map[string]sinkctl.Pause{}
	for i, p := range partitions {
		s := sinkctl.Pause{Paused: paused, By: r.operator(), Time: time.Now()}
		if last := sinkctl.StatusOf(r.view.log, p.name); !paused && last != nil { // It may be that of a former owner.
			s.Lift = last.Quarantine
		}
		wanted[p.name] = s
		if err := sinkctl.PutPause(ctx, r.view.log, p.name, s); backend.IsDenied(err) && i == 0 {
			return err
		} else if err != nil {
			return fmt.Errorf("the %s is stored for %d partitions, and may be stored for %s; repeat the command: %w", r.action, i, p.name, err)
		}
	}
	if err := r.awaitOwners(ctx, partitions, wanted); err != nil {
		return fmt.Errorf("the %s is stored, but %w", r.action, err)
	}
	var rows []PartitionRow
	if current, err := r.selectPartitions(ctx, target); err == nil {
		partitions = current
	}
	for _, p := range partitions {
		rows = append(rows, r.view.row(ctx, p))
	}
	return console.PrintRows(partitionTable(r.Env), rows...)
}

func (r *repair) awaitOwners(ctx context.Context, partitions []sinkPartition, wanted map[string]sinkctl.Pause) error {
	// Every owner that has started before the pause is in the log by now.
	if err := r.view.log.Sync(ctx); err != nil {
		return fmt.Errorf("the owners are unknown: %w", err)
	}
	for {
		if err := r.view.readOwners(ctx, partitions); err != nil {
			return fmt.Errorf("the owners are unknown: %w", err)
		}
		i := slices.IndexFunc(partitions, func(p sinkPartition) bool { return !p.obeys(wanted[p.name]) })
		if i < 0 {
			return nil
		}
		if err := retry.Sleep(ctx, statusPoll); err != nil {
			p := partitions[i]
			return fmt.Errorf("%s has not confirmed it for %s; that process may be stalled: %w", p.holder.Owner, p.name, err)
		}
	}
}

// obeys reports whether the partition has no owner, or one that has acted on s.
func (p sinkPartition) obeys(s sinkctl.Pause) bool {
	status := cmp.Or(p.status, &sinkctl.Status{})
	lifted := s.Lift.IsZero() || !status.Quarantine.Equal(s.Lift)
	restoring := status.Restored != nil // The owner reads its orders before it handles a record.
	return p.holder.Vacant() || restoring || status.ObeysPause == s.Paused && lifted
}
