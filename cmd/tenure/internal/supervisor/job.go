// Package supervisor runs a command for as long as a tenure is held.
//
// The caller starts a second copy of its executable, the supervisor, and sends it each new safe deadline through a
// pipe. The supervisor starts the command in a new process group and kills that group by the last deadline it
// received. The caller enforces the deadline too, so either process may die or freeze.
package supervisor

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"time"
)

// Job describes the command.
type Job struct {
	Command, Env   []string
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Signals        <-chan os.Signal // forwarded to the process group
	Warning        time.Duration    // how long before an unrenewed deadline the group gets SIGTERM
	KillAfter      time.Duration    // the longest time from SIGTERM to SIGKILL
	OnWait         func()           // called on a terminal, a second after the command has exited, if its group still runs
}

// ErrStopped means that the command did not finish under the tenure.
var ErrStopped = errors.New("the lock was lost, so the command was stopped")

// StartStatus returns the exit status that a shell gives a command that failed to start.
func StartStatus(err error) int {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return 127
	}
	return 126
}
