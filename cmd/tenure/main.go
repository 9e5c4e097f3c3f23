package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tenure-go/tenure/cmd/tenure/internal/supervisor"
)

func main() {
	supervisor.Main()
	supervisor.AdoptOrphans()
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(20) // A large claims log stays in memory, and the default would double its cost.
	}
	a := &app{stdin: os.Stdin, stdout: os.Stdout, stderr: os.Stderr}
	status := a.execute(context.Background(), os.Args[1:])
	if status == a.result.Status {
		a.result.Exit()
	}
	os.Exit(status)
}

// Exit statuses. Those of run avoid the low numbers that its command is likely to use.
const (
	exitFailed      = 1
	exitUsage       = 2
	exitUnchecked   = 3
	exitNotAcquired = 75 // EX_TEMPFAIL
	exitTimedOut    = 123
	exitLost        = 124
	exitRunFailed   = 125
)

// exitError sets the exit status. A nil err prints nothing.
type exitError struct {
	status int
	err    error
}

func (e exitError) Error() string { return fmt.Sprint(e.err) }
func (e exitError) Unwrap() error { return e.err }

func usageError(format string, args ...any) error {
	return exitError{exitUsage, fmt.Errorf(format, args...)}
}

// app is one invocation.
type app struct {
	settings
	stdin          io.Reader
	stdout, stderr io.Writer
	cleanup        []func()
	result         supervisor.Result // of run, which can end this process by a signal after the clean-up
}

func (a *app) rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use: "tenure", Version: version(), SilenceUsage: true, SilenceErrors: true,
		Short: "Inspect and operate locks, shard sets and sinks on Cassandra or Kafka",
		Long: "Inspect and operate locks, shard sets and sinks on Cassandra or Kafka.\n\n" +
			"Each global flag has a variable, such as TENURE_KAFKA_USER for --kafka-user. Passwords come from\n" +
			"TENURE_CASSANDRA_PASSWORD, TENURE_KAFKA_PASSWORD or a file. NO_COLOR turns colours off.\n\n" +
			"On Kafka, --group selects a service's Config.Group, with its runs (GROUP-run-*) and shard sets (GROUP-shards-*).\n" +
			"Runs with different groups do not exclude each other. Without --group, the other commands search the groups\n" +
			"that have a topic GROUP-claims and a running process. Jobs are found without a process too.",
		Example: "  tenure --cassandra db1,db2 --keyspace app list\n  tenure --kafka broker1 run nightly-report -- ./report.sh",
	}
	a.register(root.PersistentFlags(), a.notice)
	root.AddCommand(a.listCommand(), a.holderCommand(), a.watchCommand(), a.membersCommand(), a.historyCommand(), a.statusCommand(),
		a.runCommand(), a.endSessionCommand(), a.revokeCommand(), a.moveCommand(), a.drainCommand(), a.sinkCommand(), a.jobCommand(), a.discardCommand(), a.schemaCommand(), a.doctorCommand(), a.versionCommand())
	root.SetFlagErrorFunc(explainFlagError)
	return root
}

func (a *app) execute(ctx context.Context, args []string) int {
	status := exitUsage // until the arguments are accepted
	root := a.rootCommand()
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		status = exitFailed
		if err := a.load(cmd); err != nil {
			return err
		}
		a.warnOfInput(cmd)
		return nil
	}
	root.SetArgs(args)
	root.SetOut(a.stdout)
	root.SetErr(a.stderr)
	cmd, err := root.ExecuteContextC(ctx)
	a.cleanUpTo(0)
	if err == nil {
		return 0
	}
	if status == exitUsage { // The arguments were refused before warnOfInput.
		a.warnOfDashes(args)
	}
	if exit, ok := errors.AsType[exitError](err); ok {
		status, err = exit.status, exit.err
	}
	if err != nil {
		a.printError(err)
		if status == exitUsage {
			fmt.Fprintf(a.stderr, "Usage: %s\nSee '%s --help'.\n", cmd.UseLine(), cmd.CommandPath())
		}
	}
	return status
}

// cleanUpTo runs all clean-ups but the first n, in reverse order.
func (a *app) cleanUpTo(n int) {
	for _, cleanUp := range slices.Backward(a.cleanup[n:]) {
		cleanUp()
	}
	a.cleanup = a.cleanup[:n]
}

func (a *app) printError(err error) {
	for line := range strings.Lines(err.Error()) {
		a.notice("%s", strings.TrimSpace(commandTerms.Replace(line)))
	}
}

// commandTerms rewrites the library's remedies for users of the command.
var commandTerms = strings.NewReplacer(
	"run CreateSchema with Replication set", "run 'tenure schema apply --replication DC=3'",
	"the Buckets, Serial and DataCenter of", "the --buckets and --datacenter of",
	"run CreateSchema", "run 'tenure schema apply'",
	"with CreateClaimsTopic", "with 'tenure schema apply'",
	"with CreateSlotsTopic", "with 'tenure schema apply'",
	"leave Replicas 0 and set AllowSingleReplica in the Config of every process", "pass --allow-single-replica",
	"FenceConfig.AllowSingleReplica", "--allow-single-replica",
	"JournalConfig.AllowSingleReplica", "--allow-single-replica",
	"AllowSingleReplica", "--allow-single-replica",
	"set Replication", "pass --replication",
	"TokenFloor", "--token-floor",
	"Timing.TTL", "--ttl",
	"SessionFile is", "the session file is",
	"the user and password of the cluster's Authenticator", "--cassandra-user and its password",
)

func (a *app) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version", Args: cobra.NoArgs,
		PersistentPreRun: func(*cobra.Command, []string) {}, // As with --version, no setting can make it fail.
		Run:              func(*cobra.Command, []string) { fmt.Fprintln(a.stdout, "tenure version", version()) },
	}
}

func version() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" {
		return info.Main.Version
	}
	return "(devel)"
}

const defaultTimeout = 15 * time.Second

// bounded applies --timeout, or fallback if it is not set.
func (a *app) bounded(ctx context.Context, fallback time.Duration) context.Context {
	limit := cmp.Or(a.timeout, fallback)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("timed out after %v", limit))
	a.cleanup = append(a.cleanup, cancel)
	return ctx
}

// closeAtExit closes c when the command ends.
func (a *app) closeAtExit(c interface{ Close(context.Context) error }) {
	a.cleanup = append(a.cleanup, func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if err := c.Close(ctx); err != nil {
			a.notice("%v", err)
		}
	})
}

// parentCommand fails unless one of its subcommands is named. Cobra would print the help and succeed.
func parentCommand(name, short string, children ...*cobra.Command) *cobra.Command {
	var names []string
	for _, c := range children {
		names = append(names, c.Name())
	}
	cmd := &cobra.Command{Use: name, Short: short, RunE: func(*cobra.Command, []string) error {
		return usageError("%s needs one of: %s", name, strings.Join(names, ", "))
	}}
	cmd.AddCommand(children...)
	return cmd
}
