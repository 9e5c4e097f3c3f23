package run

import (
	"cmp"
	"context"
	"errors"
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
	"github.com/tenure-go/tenure/cmd/tenure/internal/runlock"
	"github.com/tenure-go/tenure/cmd/tenure/internal/supervisor"
	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// The variables that the command gets.
const (
	tokenVariable    = "TENURE_TOKEN"
	resourceVariable = "TENURE_RESOURCE"
	holderVariable   = "TENURE_HOLDER"
	tickVariable     = "TENURE_TICK"
)

// Variables returns the names of the variables that the command gets.
func Variables() []string {
	return []string{tokenVariable, resourceVariable, holderVariable, tickVariable}
}

type runOptions struct {
	*backend.Env
	result *supervisor.Result

	noWait     bool
	queue      bool
	killAfter  time.Duration
	maxRuntime time.Duration
	listen     string
	monitor    monitor
	trouble    *runTrouble // Nil before the connection.

	sessionFile string
	locked      *sessionfile.File // Nil without --session-file.

	schedule   string
	atMostOnce bool
	once       *oncePer // Nil without --once-per.
}

const help = `Run a command while holding a lock.

The command gets TENURE_TOKEN, TENURE_RESOURCE and TENURE_HOLDER, but not the password variables. Its exit status
and the signals HUP, INT, QUIT, TERM, USR1, USR2 and ALRM pass through. Even a free lock can take seconds, so leave
room in --timeout.

The lock is kept until the command's background processes have ended too. Start a daemon that must outlive the
run with 'setsid PROGRAM &'. If the run is stopped before it finishes, the daemon is stopped too. The exit statuses
of background processes are ignored.

If the lock is lost, a supervisor process stops the command and its descendants by the lock's safe deadline, also if
tenure is killed or frozen. When renewals fail, at most a second passes between SIGTERM and SIGKILL. The command can
still overlap with the next holder's, as in a paused container or VM, so check TENURE_TOKEN where it writes.

With --listen, /readyz answers 200 while this process holds the lock or could take it over, /leader
answers 200 only while it holds the lock, and /metrics has Prometheus metrics. They have no authentication,
and do not check the command.

With --session-file, a restart on this host ends a crashed run's session at once instead of after the TTL.
So does 'tenure end-session'. The file stays locked until the command's processes have ended.

With --once-per, several hosts can have the same crontab line, and the command runs on one of them.
It also gets TENURE_TICK. The other hosts wait for it, at most until the next tick. If it fails or its
host crashes, the next one runs it again for the same tick, unless --at-most-once is set. A host that
has nothing to run exits with 0.

On Kafka, each resource has a group and two topics of its own. With --group, a run refuses a name that
the group's services use. If the group is in the queue mode, it also holds the name there. Otherwise the
command is killed when a service takes the name. With --queue it takes the name only in --group, waits
in order of arrival, and shares the services' tokens and ticks. On Cassandra, every run behaves as with --queue.

Exit status: 75 the lock was not acquired, 123 --max-runtime passed, 124 the lock was lost,
125 tenure failed, 126 the command cannot be executed, 127 it was not found.`

// Command returns the command run. It stores in result how the job ended, so that this process can end by the same signal.
func Command(env *backend.Env, result *supervisor.Result) *cobra.Command {
	o := &runOptions{Env: env, result: result}
	cmd := &cobra.Command{
		Use: "run [flags] RESOURCE -- COMMAND [ARG...]", Short: "Run a command while holding a lock",
		SuggestFor: []string{"lock", "flock", "exec"},
		Long:       help,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() != 1 || len(args) < 2 {
				return console.UsageError("run needs a resource, then --, then a command")
			}
			if cmd.Flags().Changed("listen") && o.listen == "" { // as from an unset shell variable
				return console.BadValue("--listen", "", ListenRule, ListenExample)
			}
			if cmd.Flags().Changed("session-file") && o.sessionFile == "" {
				return console.BadValue("--session-file", "", "be a path", SessionFileExample)
			}
			if err := o.loadSchedule(cmd.Flags().Changed("once-per"), args[0]); err != nil {
				return err
			}
			err := o.run(cmd.Context(), args[0], args[1:])
			if _, ok := errors.AsType[console.ExitError](err); !ok {
				return console.WithStatus(console.ExitRunFailed, err)
			}
			return err
		},
	}
	cmd.Flags().BoolVarP(&o.noWait, "no-wait", "n", false, "exit with status 75 if the lock is held")
	cmd.Flags().BoolVar(&o.queue, "queue", false, "on Kafka, lock only in the queue-mode group --group, with the tokens and ticks of its services")
	cmd.Flags().DurationVar(&o.killAfter, "kill-after", 5*time.Second, "time from SIGTERM to SIGKILL when the job is stopped, if the safe deadline allows")
	cmd.Flags().DurationVar(&o.maxRuntime, "max-runtime", 0, "stop the command after this time, and exit with status 123 (default: no limit)")
	cmd.Flags().StringVar(&o.listen, "listen", "", "serve /readyz, /leader and /metrics on this `address`, such as "+ListenExample)
	cmd.Flags().StringVar(&o.sessionFile, "session-file", "", "lock this local `file`, so that a crash on this host can be proven and failover need not wait for the TTL")
	cmd.Flags().StringVar(&o.schedule, "once-per", "", "run once per tick of this `schedule` over all hosts: a duration, or a cron expression in this host's time zone")
	cmd.Flags().BoolVar(&o.atMostOnce, "at-most-once", false, "with --once-per, do not repeat a tick that failed or was interrupted")
	return cmd
}

// loadSchedule also refuses an empty --once-per, which an unset shell variable would give.
func (o *runOptions) loadSchedule(given bool, resource string) (err error) {
	if !given && o.atMostOnce {
		return console.UsageError("--at-most-once needs --once-per")
	}
	if given {
		o.once, err = newOncePer(o.Env, resource, o.schedule, o.atMostOnce)
	}
	return err
}

// run always returns an error, which carries the exit status.
func (o *runOptions) run(ctx context.Context, resource string, command []string) error {
	switch err := cmp.Or(supervisor.Supported(), ownership.CheckResource(resource)); {
	case err != nil:
		return console.WithStatus(console.ExitUsage, err)
	case o.killAfter < 0:
		return console.UsageError("--kill-after is %v: it must not be negative", o.killAfter)
	case o.LockDelay != 0 && o.Backend == o.Kafka.Name:
		return console.UsageError("--lock-delay is not available on Kafka")
	case o.queue && o.Group == "" && o.Backend == o.Kafka.Name:
		return console.UsageError("--queue needs the group that has the lock: pass --group, or set TENURE_GROUP")
	}
	if _, err := supervisor.LookPath(command[0]); err != nil {
		return o.failToStart(ctx, resource, err)
	}
	return o.withLock(ctx, resource, func(t *ownership.Tenure, signals <-chan os.Signal) error {
		return o.supervise(ctx, t, signals, resource, command)
	})
}

// failToStart records the failure of a job, so that its status shows it.
func (o *runOptions) failToStart(ctx context.Context, resource string, cause error) error {
	failure := console.WithStatus(supervisor.StartStatus(cause), cause)
	if o.once == nil || o.atMostOnce { // The record would keep another host from running the tick.
		return failure
	}
	o.Notice("%v", cause) // The wait for the lock can be long.
	err := o.withLock(ctx, resource, func(t *ownership.Tenure, _ <-chan os.Signal) error {
		_, err := o.once.begin(t)
		if err == nil {
			o.once.record(ctx, jobs.Failed, fmt.Errorf("exit status %d: %w", failure.Status, cause))
		}
		return err
	})
	if exit, ok := errors.AsType[console.ExitError](err); err == nil || ok && exit.Err == nil {
		return console.ExitError{Status: failure.Status}
	}
	return console.WithStatus(failure.Status, fmt.Errorf("the failure was not recorded: %w", err))
}

// withLock calls work under the lock, which is released when the process exits.
func (o *runOptions) withLock(ctx context.Context, resource string, work func(*ownership.Tenure, <-chan os.Signal) error) error {
	if o.sessionFile != "" {
		if err := o.lockSessionFile(ctx); err != nil {
			return err
		}
	}
	if o.listen != "" {
		if err := o.startMonitor(ctx); err != nil {
			return err
		}
	}
	signals := supervisor.Signals()
	o.AtExit(func() { signal.Stop(signals) })
	t, err := o.acquireUnlessSignalled(ctx, resource, signals)
	if t != nil {
		o.CloseAtExit(releaser{t})
		o.monitor.tenure.Store(t)
	}
	defer o.monitor.ready.Stop()
	if err != nil {
		return err
	}
	return work(t, signals)
}

func (o *runOptions) supervise(ctx context.Context, t *ownership.Tenure, signals <-chan os.Signal, resource string, command []string) (err error) {
	env := slices.DeleteFunc(os.Environ(), func(v string) bool {
		name, _, _ := strings.Cut(v, "=")
		return o.Cassandra.IsSecretVariable(name) || o.Kafka.IsSecretVariable(name) || name == tickVariable
	})
	env = append(env, tokenVariable+"="+t.Token().String(), resourceVariable+"="+resource, holderVariable+"="+t.Owner().String())
	if o.once != nil {
		tick, err := o.once.begin(t)
		if err != nil {
			return err
		}
		env = append(env, tickVariable+"="+jobs.Format(tick))
	}
	*o.result, err = supervisor.Run(t, o.withSessionFile(supervisor.Job{
		Command: command, Env: env, Stdin: o.Stdin, Stdout: o.Stdout, Stderr: o.Stderr, Signals: signals,
		MaxRuntime: o.maxRuntime, KillAfter: o.killAfter, Warning: min(o.killAfter, ownership.Timing{TTL: o.TTL}.WithDefaults().RequestTimeout/2),
		OnWait: o.announceWait,
	}))
	if o.result.TimedOut {
		err = console.WithStatus(console.ExitTimedOut, fmt.Errorf("the command was stopped, because it exceeded --max-runtime=%v", o.maxRuntime))
	}
	if o.once != nil {
		o.once.finish(ctx, *o.result, err)
	}
	switch {
	case errors.Is(err, supervisor.ErrStopped):
		return console.WithStatus(console.ExitLost, o.trouble.explainLoss(err))
	case err != nil:
		return err
	}
	return console.ExitError{Status: o.result.Status}
}

func (o *runOptions) announceWait(process string, onTerminal bool) {
	message := "waiting for the command's background processes"
	if process != "" {
		message += ", such as " + process
	}
	if onTerminal {
		message += "; Ctrl-C stops them"
	}
	o.Notice("%s", message)
}

type releaser struct{ *ownership.Tenure }

func (r releaser) Close(ctx context.Context) error { return r.Release(ctx) }

// acquireUnlessSignalled can return a tenure together with an error. The caller must release it.
func (o *runOptions) acquireUnlessSignalled(ctx context.Context, resource string, signals <-chan os.Signal) (t *ownership.Tenure, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	done := make(chan struct{})
	go func() {
		defer close(done)
		t, err = o.acquire(ctx, cancel, resource)
	}()
	select {
	case <-done:
		return t, err
	case s := <-signals:
		cancel(nil)
		<-done
		*o.result = supervisor.Interrupted(s.(syscall.Signal))
		return t, console.ExitError{Status: o.result.Status}
	}
}

func (o *runOptions) acquire(ctx context.Context, abort context.CancelCauseFunc, resource string) (*ownership.Tenure, error) {
	var b backend.Backend
	var err error
	if o.once != nil {
		b, err = o.once.connect(ctx)
	}
	waiting := o.limitWait(ctx)
	connecting := o.Bounded(ctx, console.DefaultTimeout)
	if o.once == nil {
		b, err = o.Connect(connecting)
	}
	if err != nil {
		return nil, err
	}
	host, _ := os.Hostname()
	request := runlock.Request{Resource: resource, Owner: cmp.Or(o.Owner, fmt.Sprintf("%s:%d", host, os.Getpid())), Queue: o.queue, SessionFile: o.sessionFile}
	if err := o.refuseNesting(connecting, b, request); err != nil {
		return nil, err
	}
	defer o.warnOfNesting(waiting, b, request)()
	if o.noWait && !o.followsCrash() { // Reading is quicker than joining, and causes no rebalance.
		if h, held := runlock.Peek(connecting, b, request); held {
			return nil, heldError(h)
		}
	}
	o.trouble = &runTrouble{notice: o.Notice, waiting: ctx, endWait: abort}
	request.Hooks = append(ownership.Hooks{o.trouble}, o.monitor.hooks...)
	own, err := runlock.Open(connecting, b, request)
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if err != nil {
		return nil, err
	}
	o.trouble.started.Store(true)
	o.CloseAtExit(own)
	if o.Backend == o.Cassandra.Name { // There a standby may have no session.
		o.monitor.ready.Probe(own)
	}
	if o.once != nil {
		if err := o.once.check(o.Bounded(ctx, console.DefaultTimeout), own); err != nil {
			return nil, err
		}
	}
	acquire := own.Acquire
	if o.noWait {
		acquire = own.TryAcquire
	}
	stopAnnouncing := o.announceHolders(waiting, own, resource)
	t, err := acquire(waiting, resource)
	stopAnnouncing()
	if err != nil && !o.queue { // On Kafka, a member without the slot does not learn its holder.
		reading, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		if waiting.Err() != nil || errors.Is(err, kafka.ErrNotAssigned) {
			if h, held := runlock.Peek(reading, b, request); held {
				err = &ownership.HeldError{Holder: h}
			}
		}
	}
	switch held, isHeld := errors.AsType[*ownership.HeldError](err); {
	case err == nil:
		return t, nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case isHeld:
		return nil, heldError(held.Holder)
	case errors.Is(err, kafka.ErrNotAssigned):
		return nil, console.WithStatus(console.ExitNotAcquired, fmt.Errorf("%q was not acquired: the group has not assigned it to this process", resource))
	case waiting.Err() != nil:
		return nil, console.WithStatus(console.ExitNotAcquired, err)
	}
	return nil, err
}

// limitWait returns the context of the wait for the lock. With --once-per it ends at the next tick, so that commands do not
// pile up behind a run that hangs.
func (o *runOptions) limitWait(ctx context.Context) context.Context {
	shortest := console.DefaultTimeout + o.TTL // On Kafka a join waits for crashed members to expire.
	switch {
	case o.Timeout > 0 || o.noWait:
		return o.Bounded(ctx, shortest)
	case o.once != nil:
		return o.Bounded(ctx, max(shortest, o.once.untilNextTick()))
	}
	return ctx
}

func heldError(h ownership.Holder) error {
	if h.Vacant() {
		return console.WithStatus(console.ExitNotAcquired, fmt.Errorf("%q was not acquired: earlier waiters come first", h.Resource))
	}
	return console.WithStatus(console.ExitNotAcquired, fmt.Errorf("%q is held by %s with token %d%s", h.Resource, h.Owner, h.Token, console.RevocationOf(h).Note()))
}
