package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/run"
	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// exitPoll is how often the file's lock is tried. A blocking flock could not be cancelled, and would miss a replaced file.
const exitPoll = 25 * time.Millisecond

type endSessionOptions struct {
	*app
	path   string
	follow bool
}

func (a *app) endSessionCommand() *cobra.Command {
	o := &endSessionOptions{app: a}
	cmd := &cobra.Command{
		Use: "end-session [flags] FILE", Short: "Wait for a session file's process to exit, and end its session",
		Long: `Wait for a session file's process to exit, and end its session.

Other replicas then take over without waiting for the TTL or for a restart. FILE is the --session-file of
'tenure run', or the SessionFile of a Go service. Run this command on the same host: as systemd's ExecStopPost,
or with --follow in a sidecar container. It only reads FILE, which names the keyspace or the group.

Nothing is ended while the process lives, even if it is frozen. --timeout limits the requests, not the wait.

Exit status: 0 no session is left, 1 FILE proves no exit or a request failed, so the TTL applies.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" {
				return console.UsageError("end-session needs the path of one session file, such as %s", run.SessionFileExample)
			}
			if !a.Cassandra.Given() && !a.Kafka.Given() {
				return backend.ErrNoBackend
			}
			o.path = args[0]
			if err := sessionfile.CheckSupported(o.path); err != nil {
				return err
			}
			stopped, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			context.AfterFunc(stopped, stop) // A second signal ends the process.
			if o.follow {
				return o.endAfterEachExit(cmd.Context(), stopped)
			}
			return o.endAfterExit(cmd.Context(), stopped)
		},
	}
	cmd.Flags().BoolVar(&o.follow, "follow", false, "wait for FILE to exist, and keep running for the processes that use it later")
	return cmd
}

func (o *endSessionOptions) endAfterExit(ctx, stopped context.Context) error {
	for {
		exited, err := sessionfile.Read(o.path)
		if err == nil {
			_, err = o.end(ctx, exited)
			return err
		}
		if !errors.Is(err, sessionfile.ErrInUse) {
			return err
		}
		if retry.Sleep(stopped, exitPoll) != nil {
			return errors.New("interrupted while the file's process still lives, so no session was ended")
		}
	}
}

// end returns the sessions that need another attempt. It connects anew each time, so that no connection can be stale after months
// of waiting.
func (o *endSessionOptions) end(ctx context.Context, exited []sessionfile.Session) (failed []sessionfile.Session, _ error) {
	defer o.Scope()()
	var errs []error
	for _, sessions := range byRequest(exited) {
		first := sessions[0]
		ended, err := o.endWith(o.Bounded(ctx, console.DefaultTimeout), first)
		for _, m := range ended {
			o.Notice("ended the session of %s, which has exited", m.Owner)
		}
		switch {
		case errors.Is(err, sessionfile.ErrInUse):
			o.Notice("a new process has the session file, and ends the session of %s", first.Owner)
		case err != nil:
			failed = append(failed, sessions...)
			errs = append(errs, err)
		case len(ended) == 0:
			o.Notice("the session of %s had already ended, or is in another cluster", first.Owner)
		}
	}
	return failed, errors.Join(errs...)
}

// byRequest groups the sessions that one call of endWith ends: those of each keyspace, and under "" all on Kafka.
func byRequest(sessions []sessionfile.Session) map[string][]sessionfile.Session {
	groups := map[string][]sessionfile.Session{}
	for _, s := range sessions {
		var keyspace string
		if s.Backend == sessionfile.Cassandra {
			keyspace = s.Place
		}
		groups[keyspace] = append(groups[keyspace], s)
	}
	return groups
}

// endWith ends s, together with the file's other sessions on Kafka or in the same keyspace.
func (o *endSessionOptions) endWith(ctx context.Context, s sessionfile.Session) ([]ownership.Member, error) {
	switch {
	case s.Backend == sessionfile.Kafka && o.Kafka.Given():
		b, err := o.ConnectKafka(ctx)
		if err != nil {
			return nil, err
		}
		return kafka.EndSessions(ctx, kafka.Config{SessionFile: o.path}, b.Options...)
	case s.Backend == sessionfile.Cassandra && o.Cassandra.Given():
		o.Keyspace = s.Place
		b, err := o.ConnectCassandra(ctx)
		if err == nil {
			err = b.AdoptStored(ctx)
		}
		if err != nil {
			return nil, err
		}
		cfg := b.Config
		cfg.SessionFile = o.path
		return cassandra.EndSessions(ctx, b.Session, cfg)
	}
	return nil, fmt.Errorf("the session of %s was not ended, because its cluster is not given; pass --%s", s.Owner, s.Backend)
}
