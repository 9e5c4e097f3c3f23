//go:build linux || darwin || freebsd

package supervisor

import (
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// terminal shares the controlling terminal between the job's process group and the caller's, which can also contain
// a script's shell and the rest of a pipeline. Only one of them can be the foreground group.
//
//  1. The caller's group keeps the terminal, so that Ctrl-C reaches all of it. The caller forwards the signal.
//  2. The job gets the terminal when it is stopped for using it, or at its start if the caller is alone in its group.
//  3. The caller's group gets it back when one of its processes is stopped for using it, or when the command exits.
//  4. A suspended caller cannot renew the lock. It suspends itself only if the job needs the terminal and the
//     caller's group is in the background.
type terminal struct {
	fd       int // -1 without a controlling terminal
	signals  chan os.Signal
	lent     bool
	waiting  time.Duration // The value of now since which the job has waited in the background, or 0.
	nextScan time.Duration
}

// suspendDelay lets a job handle a forwarded signal before the caller suspends itself again.
const suspendDelay = 10 * tick

func openTerminal() *terminal {
	fd, err := unix.Open("/dev/tty", unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return &terminal{fd: -1}
	}
	t := &terminal{fd: fd, signals: make(chan os.Signal, 8)}
	signal.Notify(t.signals, syscall.SIGTSTP, syscall.SIGWINCH)
	signal.Ignore(syscall.SIGTTIN, syscall.SIGTTOU)
	return t
}

func (t *terminal) close() {
	if t.fd >= 0 {
		signal.Stop(t.signals)
		unix.Close(t.fd)
	}
}

// foregroundGroup returns 0 unless fd is the controlling terminal.
func foregroundGroup(fd int) int {
	group, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
	if err != nil {
		return 0
	}
	return int(int32(group))
}

// inForeground checks fd, because the number of a group outside the PID namespace is 0 too.
func (t *terminal) inForeground() bool {
	return t.fd >= 0 && foregroundGroup(t.fd) == syscall.Getpgrp()
}

// mayHaveSent reports whether Ctrl-C or Ctrl-\ can be the cause of the caller's signal.
func (t *terminal) mayHaveSent(s syscall.Signal) bool {
	return (s == syscall.SIGINT || s == syscall.SIGQUIT) && t.inForeground()
}

// inScript reports whether the parent shares the caller's group, as a shell without job control does.
func inScript() bool {
	group, _ := syscall.Getpgid(os.Getppid())
	return group == syscall.Getpgrp()
}

// lendAtStart reports whether the command starts in the foreground.
func (t *terminal) lendAtStart() bool {
	out, err := os.Stdout.Stat()
	piped := err != nil || out.Mode()&os.ModeNamedPipe != 0
	if t.fd < 0 || piped || foregroundGroup(0) != os.Getpid() {
		return false
	}
	t.markLent()
	return true
}

// markLent catches the signals that the caller's group gets if it uses the terminal meanwhile.
func (t *terminal) markLent() {
	t.lent = true
	signal.Notify(t.signals, syscall.SIGTTIN, syscall.SIGTTOU)
}

// serve gives the terminal to a job that waits for it, and then reports that the job must be continued.
func (t *terminal) serve(job report) bool {
	if t.fd < 0 || job.Group == 0 || job.Exited {
		return false
	}
	foreground := foregroundGroup(t.fd)
	needed := job.Suspended == syscall.SIGTTIN || job.Suspended == syscall.SIGTTOU
	switch {
	case foreground == syscall.Getpgrp():
		t.waiting = 0
		return t.lendIfSuspended(job)
	case foreground == job.Group || foreground == 0 || !needed:
		t.waiting = 0
	case t.waiting == 0:
		t.waiting = now()
	case now() >= t.waiting+suspendDelay:
		t.waiting = 0
		_ = syscall.Kill(0, job.Suspended)
		_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP) // This process does not stop for the first signal.
	}
	return false
}

func (t *terminal) lendIfSuspended(job report) bool {
	suspended := job.Suspended != 0
	if !suspended && now() >= t.nextScan { // A command such as timeout ignores SIGTTIN, so only its child stops.
		t.nextScan = now() + time.Second
		suspended = anySuspended(job.Group)
	}
	if !suspended {
		return false
	}
	err := unix.IoctlSetPointerInt(t.fd, unix.TIOCSPGRP, job.Group)
	t.markLent()
	return err == nil
}

// reclaim takes the terminal back, and reports whether the job had it.
func (t *terminal) reclaim(job int) bool {
	if !t.lent {
		return false
	}
	t.lent = false
	signal.Ignore(syscall.SIGTTIN, syscall.SIGTTOU)
	foreground := foregroundGroup(t.fd)
	if foreground != job && signalGroup(foreground, 0) { // An interactive shell has taken it.
		return false
	}
	_ = unix.IoctlSetPointerInt(t.fd, unix.TIOCSPGRP, syscall.Getpgrp()) // It fails after a hangup.
	_ = syscall.Kill(0, syscall.SIGCONT)
	return true
}

// handle acts on one of t.signals.
func (t *terminal) handle(s os.Signal, job int) {
	switch s {
	case syscall.SIGWINCH:
		signalGroup(job, syscall.SIGWINCH)
	case syscall.SIGTSTP:
		if !inScript() { // An interactive shell neither prompts nor continues a pipeline that is partly suspended.
			_ = syscall.Kill(0, syscall.SIGCONT)
		}
	default:
		t.reclaim(job)
	}
}
