// Package supervisor runs a command for as long as a tenure is held.
//
// The caller starts a second copy of its executable, the supervisor, and sends it each new safe deadline through a
// pipe. The supervisor starts the command in a new process group and kills that group by the last deadline it
// received, on Linux together with all other descendants.
// The caller enforces the deadline too, so either process may die or freeze.
package supervisor

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// Job describes the command.
type Job struct {
	Command, Env   []string
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Signals        <-chan os.Signal                      // forwarded to the process group, unless the sender has signalled that too
	Warning        time.Duration                         // how long before an unrenewed deadline the group gets SIGTERM
	KillAfter      time.Duration                         // the longest time from SIGTERM to SIGKILL
	MaxRuntime     time.Duration                         // how long the job may run before it is stopped, or 0
	SessionLock    *os.File                              // the locked session file, or nil; the supervisor and the command inherit it
	OnStart        func(group int)                       // called with the command's process group and at each change of it, if it is not nil
	OnStop         func()                                // called once, if it is not nil, when the job is asked to stop or has ended
	OnWait         func(process string, onTerminal bool) // called if the job still runs a while after the command has exited; process can be empty
}

// Result says how the caller must end.
type Result struct {
	Status int
	// AskedToStop reports that SIGINT, SIGQUIT or SIGTERM was forwarded. The command can then exit with 0 before its work is done.
	AskedToStop bool
	// TimedOut reports that the job was stopped after MaxRuntime. Status then means nothing.
	TimedOut bool

	signal     syscall.Signal // the signal that interrupted the job, if Status stands for it
	wholeGroup bool           // The terminal sent the signal only to the job, so the caller's group must get it too.
}

// signalStatus is what a shell adds to the number of the signal that ended a process.
const signalStatus = 128

// Interrupted returns the result of a run that ended because the caller received s.
func Interrupted(s syscall.Signal) Result { return Result{Status: signalStatus + int(s), signal: s} }

// LookPath finds a command as execvp does: PATH can have relative entries, and has a default.
func LookPath(name string) (string, error) {
	if _, set := os.LookupEnv("PATH"); !set && !strings.Contains(name, "/") {
		for _, directory := range []string{"/bin", "/usr/bin"} {
			if path, err := exec.LookPath(filepath.Join(directory, name)); err == nil {
				return path, nil
			}
		}
	}
	path, err := exec.LookPath(name)
	if errors.Is(err, exec.ErrDot) {
		return "./" + path, nil
	}
	return path, err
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
