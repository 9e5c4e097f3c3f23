package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint"
	"github.com/tenure-go/tenure/cmd/tenure/internal/run"
	"github.com/tenure-go/tenure/cmd/tenure/internal/sinkadmin"
	"github.com/tenure-go/tenure/cmd/tenure/internal/supervisor"
)

func main() {
	supervisor.Main()
	supervisor.AdoptOrphans()
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(20) // A large claims log stays in memory, and the default would double its cost.
	}
	a := newApp(&console.Console{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}, nil)
	status := a.execute(context.Background(), os.Args[1:])
	if status == a.result.Status {
		a.result.Exit()
	}
	os.Exit(status)
}

// app is one invocation.
type app struct {
	*backend.Env
	sources console.Sources
	result  supervisor.Result // of run, which can end this process by a signal after the clean-up
}

// newApp returns an invocation. dial is nil outside tests.
func newApp(c *console.Console, dial endpoint.DialFunc) *app {
	from := console.Sources{}
	options := endpoint.Options{Sources: from, Notice: c.Notice, AtExit: c.AtExit, Shell: supervisor.Shell, Dial: dial}
	env := &backend.Env{Console: c, Cassandra: endpoint.NewCassandra(options), Kafka: endpoint.NewKafka(options)}
	return &app{Env: env, sources: from}
}

func (a *app) rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use: "tenure", Version: version(), SilenceUsage: true, SilenceErrors: true,
		Short: "Inspect and operate locks, shard sets and sinks on Cassandra or Kafka",
		Long: "Inspect and operate locks, shard sets and sinks on Cassandra or Kafka.\n\n" +
			"list, holder, watch, history, members and status write nothing and join no group.\n" +
			"With TLS, the servers' certificates are always verified.\n\n" +
			"Each global flag has a variable, such as TENURE_KAFKA_USER for --kafka-user. Passwords come from\n" +
			"TENURE_CASSANDRA_PASSWORD, TENURE_KAFKA_PASSWORD or a file. NO_COLOR turns colours off.\n\n" +
			"On Kafka, --group selects a service's Config.Group, with its runs (GROUP-run-*) and shard sets (GROUP-shards-*).\n" +
			"Runs with different groups do not exclude each other. Without --group, the other commands search the groups\n" +
			"that have a topic GROUP-claims and a running process. Jobs are found without a process too.",
		Example: "  tenure --cassandra db1,db2 --keyspace app list\n  tenure --kafka broker1 run nightly-report -- ./report.sh",
	}
	a.register(root.PersistentFlags())
	root.AddCommand(a.listCommand(), a.holderCommand(), a.watchCommand(), a.membersCommand(), a.historyCommand(), a.statusCommand(),
		run.Command(a.Env, &a.result), a.endSessionCommand(), a.revokeCommand(), a.moveCommand(), a.drainCommand(), a.sinkCommand(), a.jobCommand(), a.discardCommand(), a.schemaCommand(), a.doctorCommand(), a.versionCommand())
	root.SetFlagErrorFunc(explainFlagError)
	return root
}

func (a *app) execute(ctx context.Context, args []string) int {
	if err := checkDashes(args); err != nil {
		a.PrintError(err)
		return console.ExitUsage
	}
	status := console.ExitUsage // until the arguments are accepted
	root := a.rootCommand()
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		status = console.ExitFailed
		if err := a.load(cmd); err != nil {
			return err
		}
		a.warnOfInput(cmd)
		return nil
	}
	root.SetArgs(args)
	root.SetOut(a.Stdout)
	root.SetErr(a.Stderr)
	cleanUp := a.Scope()
	cmd, err := root.ExecuteContextC(ctx)
	cleanUp()
	if err == nil {
		return 0
	}
	if exit, ok := errors.AsType[console.ExitError](err); ok {
		status, err = exit.Status, exit.Err
	}
	if err != nil {
		a.PrintError(err)
		if status == console.ExitUsage {
			fmt.Fprintf(a.Stderr, "Usage: %s\nSee '%s --help'.\n", cmd.UseLine(), cmd.CommandPath())
		}
	}
	return status
}

func (a *app) sinkCommand() *cobra.Command {
	cmd := parentCommand("sink", "Steer a sink or Worker: skip a record, seek to an offset, accept a changed topic, or pause",
		sinkadmin.RepairCommands(a.Env)...)
	cmd.Long = cmd.Short + `.

A command stores a request for each partition. The owner applies it once, and only if the partition is still at
the offset that you saw. A request waits up to an hour for a stopped sink, unless a newer one replaces it.
A crashed sink has not published its last offset, so start it before you seek.

The exit status is 1 unless all requests were applied, so read each partition's result.`
	return cmd
}

func (a *app) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version", Args: cobra.NoArgs,
		PersistentPreRun: func(*cobra.Command, []string) {}, // As with --version, no setting can make it fail.
		Run:              func(*cobra.Command, []string) { fmt.Fprintln(a.Stdout, "tenure version", version()) },
	}
}

func version() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" {
		return info.Main.Version
	}
	return "(devel)"
}

// parentCommand fails unless one of its subcommands is named. Cobra would print the help and succeed.
func parentCommand(name, short string, children ...*cobra.Command) *cobra.Command {
	var names []string
	for _, c := range children {
		names = append(names, c.Name())
	}
	cmd := &cobra.Command{Use: name, Short: short, RunE: func(*cobra.Command, []string) error {
		return console.UsageError("%s needs one of: %s", name, strings.Join(names, ", "))
	}}
	cmd.AddCommand(children...)
	return cmd
}
