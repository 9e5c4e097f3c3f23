package main

import (
	"context"

	"github.com/tenure-go/tenure/cmd/tenure/internal/supervisor"
	"github.com/tenure-go/tenure/internal/sessionfile"
)

const sessionFileExample = "/run/ledger/session"

// lockSessionFile locks the file before the run connects, so that a bad path fails at once. The Cassandra or Kafka client that
// the run opens later uses the same lock.
func (o *runOptions) lockSessionFile(ctx context.Context) error {
	file, err := sessionfile.Open(ctx, o.sessionFile, o.printError)
	if err != nil {
		return err
	}
	o.locked = file
	o.cleanup = append(o.cleanup, func() {
		// The job has ended. Even if the session could not be closed, a daemon that it has left must
		// not keep the lock.
		sessionfile.Unlock(file.Descriptor())
		file.Close()
	})
	return nil
}

// followsCrash reports whether the session file lists a session of an exited process.
func (o *runOptions) followsCrash() bool { return o.locked != nil && o.locked.ListsPredecessor() }

// withSessionFile keeps the file from proving an exit while the command lives, even if this process and the supervisor are both
// killed. The command inherits the lock. Its children may close that descriptor, so the file also names its process group.
func (o *runOptions) withSessionFile(job supervisor.Job) supervisor.Job {
	if o.locked != nil {
		job.SessionLock = o.locked.Descriptor()
		job.OnStart = o.locked.SetCommand
	}
	return job
}
