//go:build linux || darwin || freebsd

package supervisor

import (
	"encoding/json"
	"io"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// processName is the supervisor's argv[0]. The descriptors of the orders, the reports and the session file follow, and then the
// command.
const processName = "lock-supervisor"

// noDescriptor stands for a missing session file.
const noDescriptor = "-"

const (
	tick     = 25 * time.Millisecond
	killLead = 2 * tick // SIGKILL is due this long before the deadline
)

// order goes from the caller to the supervisor.
type order struct {
	Deadline, Warning, KillAfter time.Duration // Deadline is a value of now.
	MaxRuntime                   time.Duration
	Foreground                   bool // Give the terminal to the command.
	Stop                         bool
	Signal                       syscall.Signal
	AtOnce                       bool // Signal is no broadcast, so the supervisor need not hold it.
}

// report goes from the supervisor to the caller: after the start, and at each change.
type report struct {
	Group     int
	Witness   int            // Its process id, or 0.
	Exited    bool           // The command has exited. Other processes of the job may still run.
	Finished  bool           // It has exited of its own accord and nothing has stopped the job, so daemons are no part of the job.
	NoDaemons bool           // Any of several processes can be the child of setsid, so none counts as a daemon.
	TimedOut  bool           // The job is being stopped because of MaxRuntime.
	Killed    bool           // A signal ended the command.
	Suspended syscall.Signal // The signal that suspended the command, until the supervisor continues it.
	Stopped   bool           // The lock ended before the job.
	Done      bool           // The job has ended.
	Status    int
}

// now reads a monotonic clock that all processes share.
func now() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(sharedClock, &t) // It fails only for an unknown clock.
	return time.Duration(t.Nano())
}

// receive decodes messages, and closes the channel when the sender is gone.
func receive[T order | report | syscall.Signal](pipe io.Reader) <-chan T {
	messages := make(chan T)
	go func() {
		defer close(messages)
		for decoder := json.NewDecoder(pipe); ; {
			var m T
			if decoder.Decode(&m) != nil {
				return
			}
			messages <- m
		}
	}()
	return messages
}

// signalGroup reports whether the process group exists.
func signalGroup(group int, s syscall.Signal) bool {
	return group > 1 && syscall.Kill(-group, s) != syscall.ESRCH
}
