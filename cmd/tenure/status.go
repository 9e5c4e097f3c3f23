package main

import (
	"cmp"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint"
	"github.com/tenure-go/tenure/cmd/tenure/internal/overview"
	"github.com/tenure-go/tenure/cmd/tenure/internal/sinkadmin"
)

const statusHelp = `Show what runs, who holds the locks, and each problem with the next command to run.

It reads each cluster whose address is set, or only the one that a flag names. On Kafka, pass --group in a script
that watches one service, because the search can miss a stopped service, or one with its own --claims-topic.
It also misses the topics that a Deny rule hides.

The command after "next:" never loses or repeats a record. The reason above it can name a command that does,
and then says so. Problems with the same cause can share one entry.
--json prints each item with its "kind", "name", "state" and "health", which is healthy, problem or unknown.

These are not reported as problems:
  - lag, and a lock that nobody holds
  - a job that hangs or whose service has stopped, until a tick is over a minute late
  - a failing leader, until its work has had no success for 30 s

Work is unowned during a failover, so alert only if a problem persists. Healthy work is shown as crashing
if it starts together with work that crashes the process. A failing leader is shown for 75 s, even if a healthy
process leads by then.

The table names up to 10 held locks, and --json has all of them in "locks". On Cassandra the command reads every name
that was ever locked, while 'tenure holder' reads only one. If --timeout ends that search, it says that locks may be
missing, sets "locks_incomplete" in JSON, and keeps its exit status.

Exit status, without a subcommand:
  0  Everything was read, and no problem was found.
  1  There is a problem.
  3  No problem was found, but something could not be read, or no session and no work is visible.
     On Cassandra, a process has no session before its first request for a lock. A sink has its session on Kafka.`

func (a *app) statusCommand() *cobra.Command {
	cmd := parentCommand("status", "Show what runs and what is wrong, or the state of shard sets, sinks, journals or scheduled jobs",
		a.shardsCommand(), sinkadmin.StatusCommand(a.Env), a.journalCommand(), a.jobsCommand())
	cmd.Long = statusHelp
	refuse := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return refuse(cmd, args)
		}
		return a.printOverview(cmd)
	}
	return cmd
}

func (a *app) printOverview(cmd *cobra.Command) error {
	if !a.covers(a.Cassandra) && !a.covers(a.Kafka) {
		return backend.ErrNoBackend
	}
	report := overview.New(a.commands(cmd))
	report.WithLocks = true
	if a.covers(a.Cassandra) {
		scans := a.ScanLimit(cmd.Context(), console.DefaultTimeout)
		if err := report.ConnectCassandra(a.Bounded(cmd.Context(), console.DefaultTimeout), scans); err != nil {
			return err
		}
	}
	if a.covers(a.Kafka) {
		if err := report.ConnectKafka(a.Bounded(cmd.Context(), console.DefaultTimeout)); err != nil {
			return err
		}
	}
	report.RequireWork()
	return cmp.Or(report.Print(a.Console), report.Result())
}

// commands repeats the global flags of this invocation, so that a printed command reaches the same cluster.
func (a *app) commands(cmd *cobra.Command) overview.Commands {
	c := overview.Commands{Env: a.Env}
	cmd.Root().PersistentFlags().VisitAll(func(f *pflag.Flag) {
		list, isList := f.Value.(pflag.SliceValue)
		switch {
		case !f.Changed, slices.Contains([]string{"json", "timeout", "backend", "group", "keyspace"}, f.Name):
		case endpoint.MayBeSecret(f):
			c.Omitted = append(c.Omitted, "--"+f.Name)
		case isList:
			for _, value := range list.GetSlice() {
				c.Flags = append(c.Flags, "--"+f.Name+"="+value)
			}
		case textOf(f) == f.NoOptDefVal && f.NoOptDefVal != "":
			c.Flags = append(c.Flags, "--"+f.Name)
		default:
			c.Flags = append(c.Flags, "--"+f.Name+"="+textOf(f))
		}
	})
	return c
}
