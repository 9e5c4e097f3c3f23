package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/internal/base/retry"
)

const (
	// settleTime is how long a process may need to write a new file, or to finish its exit.
	settleTime = time.Second
	// maxEndAttempts bounds the retries for one exit. The sessions have usually expired by then.
	maxEndAttempts = 5
)

// endAfterEachExit reports each problem once and continues, because a failed sidecar would make its pod unready. A pod's sidecars
// get their signal when its other containers have exited, so it then still handles that exit.
func (o *endSessionOptions) endAfterEachExit(ctx, stopped context.Context) error {
	if err := o.checkConnections(stopped); err != nil {
		return err
	}
	f := follower{endSessionOptions: o}
	for stopped.Err() == nil {
		f.poll(ctx)
		_ = retry.Sleep(stopped, exitPoll)
	}
	for limit := time.Now().Add(settleTime); f.poll(ctx); time.Sleep(exitPoll) {
		if time.Now().After(limit) {
			o.Notice("stopping while the file's process still lives")
			break
		}
	}
	return nil
}

// checkConnections shows wrong settings before they are needed. Only a usage error is returned.
func (o *endSessionOptions) checkConnections(ctx context.Context) error {
	defer o.Scope()()
	ctx = o.Bounded(ctx, console.DefaultTimeout)
	var errs []error
	if o.covers(o.Cassandra) {
		errs = append(errs, o.PingCassandra(ctx))
	}
	if o.covers(o.Kafka) {
		_, err := o.ConnectKafka(ctx)
		errs = append(errs, err)
	}
	for _, err := range errs {
		if exit, ok := errors.AsType[console.ExitError](err); ok && exit.Status == console.ExitUsage {
			return err
		}
		if err != nil && !errors.Is(err, context.Canceled) {
			o.PrintError(err)
		}
	}
	return nil
}

// follower is the state of --follow.
type follower struct {
	*endSessionOptions
	handled  []string // The owners of the sessions that need no further attempt.
	attempts int
	retryAt  time.Time
	problem  string    // The error of the last read, or "".
	since    time.Time // When a read first returned that error.
	reported string    // The last problem, until a process locks the file.
}

// poll reads the file once, and reports whether it is in use.
func (f *follower) poll(ctx context.Context) (inUse bool) {
	exited, err := sessionfile.Read(f.path)
	inUse = errors.Is(err, sessionfile.ErrInUse)
	switch {
	case inUse:
		f.reported = ""
		f.attempts = 0
	case err == nil:
		f.endPending(ctx, exited)
	case errors.Is(err, fs.ErrNotExist) && hasDirectory(f.path): // The process has not started yet.
	default:
		f.reportIfLasting(err)
		return false
	}
	f.problem = ""
	return inUse
}

// reportIfLasting reports an error that every read has returned for settleTime.
func (f *follower) reportIfLasting(err error) {
	if err.Error() != f.problem {
		f.problem = err.Error()
		f.since = time.Now()
	}
	if time.Since(f.since) > settleTime {
		f.report(err)
	}
}

func hasDirectory(path string) bool {
	_, err := os.Stat(filepath.Dir(path))
	return err == nil
}

func (f *follower) endPending(ctx context.Context, exited []sessionfile.Session) {
	pending := slices.DeleteFunc(slices.Clone(exited), func(s sessionfile.Session) bool { return slices.Contains(f.handled, s.Owner) })
	if len(pending) == 0 || f.attempts > 0 && time.Now().Before(f.retryAt) {
		return
	}
	failed, err := f.end(ctx, pending)
	if err != nil {
		f.report(err)
	}
	f.attempts++
	f.retryAt = time.Now().Add(time.Duration(f.attempts) * time.Second)
	if err == nil || f.attempts == maxEndAttempts {
		f.attempts = 0
		failed = nil
	}
	f.handled = nil
	for _, s := range exited {
		if !slices.Contains(failed, s) {
			f.handled = append(f.handled, s.Owner)
		}
	}
}

func (f *follower) report(err error) {
	if err.Error() != f.reported {
		f.reported = err.Error()
		f.PrintError(err)
	}
}
