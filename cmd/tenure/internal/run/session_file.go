package run

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/supervisor"
	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/ownership"
)

// SessionFileExample is the path that usage errors suggest.
const SessionFileExample = "/run/ledger/session"

// lockSessionFile locks the file before the run connects, so that a bad path fails at once. The Cassandra or Kafka client that
// the run opens later uses the same lock.
func (o *runOptions) lockSessionFile(ctx context.Context) error {
	file, err := o.awaitSessionFile(o.limitWait(ctx))
	if err != nil {
		return err
	}
	o.locked = file
	o.AtExit(func() {
		// The job has ended. Even if the session could not be closed, a daemon that it has left must
		// not keep the lock.
		sessionfile.Unlock(file.Descriptor())
		file.Close()
	})
	return nil
}

// awaitSessionFile waits for a previous run that is stopping. If that run is dead, its supervisor stops the command within a TTL. A
// process that has the file after that would never give it up, so the file is replaced.
func (o *runOptions) awaitSessionFile(ctx context.Context) (*sessionfile.File, error) {
	ttl := ownership.Timing{TTL: o.TTL}.WithDefaults().TTL
	ownerSeen := time.Now()
	users := "another process"
	for first := true; ; first = false {
		file, err := sessionfile.Open(ctx, o.sessionFile, o.PrintError) // It waits for a second.
		if err != nil && ctx.Err() != nil {
			return nil, console.WithStatus(console.ExitNotAcquired, fmt.Errorf("the session file is still in use by %s: %w", users, context.Cause(ctx)))
		}
		if !errors.Is(err, sessionfile.ErrInUse) {
			return file, err
		}
		use, processes := sessionfile.Inspect(o.sessionFile)
		if len(processes) > 0 {
			users = strings.Join(processes[:min(len(processes), 5)], ", ")
		}
		switch {
		case use == sessionfile.Live:
			return nil, fmt.Errorf("%w\nit is in use by %s", err, users)
		case first:
			o.Notice("waiting for the previous run to end: its session file is in use by %s", users)
		case use == sessionfile.Stopping:
			ownerSeen = time.Now()
		case time.Since(ownerSeen) > ttl:
			if err := sessionfile.Replace(o.sessionFile); err != nil {
				return nil, fmt.Errorf("the session file is in use by %s, and cannot be replaced: %w; stop that process", users, err)
			}
			o.Notice("replaced the session file, because it is still in use by %s, which the previous run has left", users)
		}
	}
}

// followsCrash reports whether the session file lists a session of an exited process.
func (o *runOptions) followsCrash() bool { return o.locked != nil && o.locked.ListsPredecessor() }

// withSessionFile keeps the file from proving an exit while the command lives, even if this process and the supervisor are both
// killed. The command inherits the lock. Its children may close that descriptor, so the file also names its process group.
func (o *runOptions) withSessionFile(job supervisor.Job) supervisor.Job {
	if o.locked != nil {
		job.SessionLock = o.locked.Descriptor()
		job.OnStart = o.locked.SetCommand
		job.OnStop = o.locked.MarkStopping
	}
	return job
}
