package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/jobstatus"
	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
)

// jobAction is a subcommand of job.
type jobAction struct {
	name, short string
	call        func(ctx context.Context, b schedule.Backend, job string) error
}

func (a *app) jobCommand() *cobra.Command {
	var commands []*cobra.Command
	for _, action := range []jobAction{
		{"pause", "Start no tick until 'tenure job resume'; a run in progress continues", schedule.Pause},
		{"resume", "End a pause, and skip the ticks that passed during it", schedule.Resume},
		{"run", "Make one of the service's replicas run the job once, now", a.runJobNow},
		{"forget", "Remove a retired job, so that it is no longer listed or overdue", a.forgetJob},
	} {
		cmd := &cobra.Command{
			Use: action.name + " NAME", Short: action.short, Args: cobra.ExactArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
			RunE: func(cmd *cobra.Command, args []string) error {
				return a.steerJob(a.Bounded(cmd.Context(), time.Minute), action, args[0])
			},
		}
		console.AddYesFlag(cmd.Flags(), new(bool)) // There is no question. Scripts pass the flag to every command that changes something.
		_ = cmd.Flags().MarkHidden("yes")
		commands = append(commands, cmd)
	}
	return parentCommand("job", "Pause, resume, run or forget a scheduled job", commands...)
}

func (a *app) runJobNow(ctx context.Context, b schedule.Backend, job string) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP) // RunNow then withdraws its request.
	defer stop()
	id, err := schedule.RunNow(ctx, b, job)
	if err == nil {
		a.Notice("the run has the id %s", jobs.Format(id))
	}
	return err
}

func (a *app) forgetJob(ctx context.Context, b schedule.Backend, job string) error {
	err := schedule.Forget(ctx, b, job)
	if err == nil {
		a.Notice("%q is forgotten; a replica or crontab that still has the job will store it again, and run its next tick", job)
	}
	return err
}

// steerJob applies an action, and prints the job's status.
func (a *app) steerJob(ctx context.Context, action jobAction, job string) error {
	if err := ownership.CheckResource(job); err != nil {
		return console.WithStatus(console.ExitUsage, err)
	}
	b, err := a.Connect(a.Bounded(ctx, console.DefaultTimeout))
	if err != nil {
		return err
	}
	targets, err := a.locateJob(ctx, b, job)
	if err != nil {
		return err
	}
	if action.name == "run" && len(targets) > 1 && a.Group != "" { // The others are groups of commands, which have no replicas.
		targets = slices.DeleteFunc(targets, func(t target) bool { return t.group != a.Group })
	}
	var rows []jobstatus.Row
	for _, t := range targets {
		if err := action.call(ctx, t.Observer, job); err != nil {
			return inGroup(t.group, err)
		}
		status, err := jobstatus.Observed(ctx, t.Observer, t.group, []string{job})
		if err != nil {
			a.Notice("the change is stored, but the status cannot be read: %v", err)
		}
		rows = append(rows, status...)
	}
	if len(rows) == 0 {
		return nil
	}
	return a.printJobs(rows)
}

// locateJob returns the groups that have a job. With --group those can be two, because runs without --queue have a record of
// their own. A forgotten job counts only if there is no other.
func (a *app) locateJob(ctx context.Context, b backend.Backend, job string) ([]target, error) {
	sources, err := jobSources(ctx, b, []string{job})
	if err != nil {
		return nil, err
	}
	var stored, forgotten []target
	var names []string
	for _, source := range sources {
		if !source.MayHave(job) {
			continue
		}
		group := source.Group
		observer, err := b.Observer(ctx, group)
		if source.Guessed && backend.IsDenied(err) {
			continue
		}
		if err != nil {
			return nil, inGroup(group, err)
		}
		entries, err := jobstatus.Entries(ctx, observer, []string{job})
		if err != nil || len(entries) == 0 {
			_ = observer.Close(ctx)
			if err != nil {
				return nil, inGroup(group, err)
			}
			continue
		}
		a.CloseAtExit(observer)
		t := target{Observer: observer, backend: b, group: group}
		if record, _ := jobs.Decode(entries[job]); record.Forgotten { // The action reports an unreadable record.
			forgotten = append(forgotten, t)
			continue
		}
		stored = append(stored, t)
		names = append(names, group)
	}
	switch {
	case len(stored) > 1 && a.Group == "":
		return nil, console.UsageError("several groups have the job %.60q: choose one with --group: %s", job, strings.Join(names, ", "))
	case len(stored) > 0:
		return stored, nil
	case len(forgotten) > 0:
		return forgotten, nil
	}
	return nil, errJobNotFound(job)
}

// inGroup adds the group to an error on Kafka.
func inGroup(group string, err error) error {
	if err == nil || group == "" {
		return err
	}
	return fmt.Errorf("group %s: %w", group, err)
}
