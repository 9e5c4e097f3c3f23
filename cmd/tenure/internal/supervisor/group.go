//go:build linux || darwin || freebsd

package supervisor

import (
	"cmp"
	"syscall"
	"time"
)

// processGroup is the command and the processes that it started. It runs until all of them have ended.
//
//  1. The supervisor stops the group when the lock ends.
//  2. It also stops the processes that outlive the command if the job was interrupted, because a shell's
//     background processes ignore SIGINT and SIGQUIT.
//  3. A group that the supervisor stopped never reports success.
type processGroup struct {
	report
	forwarded   map[syscall.Signal]bool
	interrupted bool
	exitedAt    time.Duration // The value of now at which the command was collected.
	killAt      time.Duration // A value of now, or 0 until the group is being stopped.
	nextScan    time.Duration
}

func isInterrupt(s syscall.Signal) bool {
	return s == syscall.SIGINT || s == syscall.SIGQUIT || s == syscall.SIGTERM
}

func (g *processGroup) signal(s syscall.Signal) {
	signalGroup(g.Group, s)
	signalGroup(g.Group, syscall.SIGCONT) // A process that waits for the terminal is stopped.
	g.Suspended = 0
}

// deliver acts on the signals that the filter has decided, and reports whether there were any.
func (g *processGroup) deliver(filter *signalFilter) (decided bool) {
	for s, broadcast := filter.next(now()); s != 0; s, broadcast = filter.next(now()) {
		if broadcast {
			g.noteBroadcast(s)
		} else {
			g.forward(s)
		}
		decided = true
	}
	return decided
}

// forward also interrupts a job that ended while s was held, because the same signal may have cut its input short.
func (g *processGroup) forward(s syscall.Signal) {
	repeated := !g.Exited && g.forwarded[s]
	g.reap() // The signal's effect depends on whether the command has exited.
	if repeated && g.ended() {
		return // The job has handled the earlier signal.
	}
	g.signal(s)
	g.noteSignal(s)
}

func (g *processGroup) noteBroadcast(s syscall.Signal) {
	g.signal(syscall.SIGCONT)
	handled := g.justExited() && g.Status == 0 // The broadcast reached the command before the caller.
	if !handled {
		g.noteSignal(s)
	}
	g.reap()
}

// justExited reports whether a broadcast that the supervisor does not know yet may have ended the command.
func (g *processGroup) justExited() bool { return g.Exited && now() < g.exitedAt+broadcastWindow }

// noteSignal records that the group has received s.
func (g *processGroup) noteSignal(s syscall.Signal) {
	g.forwarded[s] = true
	if isInterrupt(s) {
		g.interrupted = true
		if g.Exited {
			g.Status = cmp.Or(g.Status, signalStatus+int(s))
		}
	}
}

// reap collects the children that have ended. On Linux they include the command's orphans.
func (g *processGroup) reap() {
	for {
		var s syscall.WaitStatus
		switch child, _ := syscall.Wait4(-1, &s, syscall.WNOHANG|syscall.WUNTRACED, nil); {
		case child <= 0:
			return
		case child == g.Group && !s.Exited() && !s.Signaled():
			g.Suspended = s.StopSignal()
		case child == g.Group:
			g.commandExited(s)
		case g.Exited && s.Signaled() && g.forwarded[s.Signal()]:
			g.Status = cmp.Or(g.Status, signalStatus+int(s.Signal()))
		}
	}
}

func (g *processGroup) commandExited(s syscall.WaitStatus) {
	g.Exited = true
	g.exitedAt = now()
	g.Status = s.ExitStatus()
	g.Killed = s.Signaled()
	if g.Killed {
		g.Status = signalStatus + int(s.Signal())
	}
	if g.Status == 0 { // The command has handled any signals, and its children may be finishing its output.
		g.interrupted = false
		clear(g.forwarded)
	}
	// The terminal sends Ctrl-C directly to the group, so only the status shows it.
	g.interrupted = g.interrupted || isInterrupt(syscall.Signal(g.Status-signalStatus))
}

// ended reports whether no process of the group can run any more.
func (g *processGroup) ended() bool {
	switch {
	case !g.Exited:
		return false
	case !signalGroup(g.Group, 0):
		return true
	case now() < g.nextScan:
		return false
	}
	g.nextScan = now() + time.Second
	return onlyZombies(g.Group)
}

// stopIfDue sends SIGTERM once, and SIGKILL after KillAfter or just before the deadline.
func (g *processGroup) stopIfDue(o order) {
	if g.killAt == 0 && (g.Stopped || g.Exited && g.interrupted && !g.justExited()) {
		g.killAt = now() + o.KillAfter
		if g.Stopped || !g.forwarded[syscall.SIGTERM] { // Many programs skip their clean-up at a second SIGTERM.
			g.signal(syscall.SIGTERM)
		}
	}
	if g.killAt != 0 && now() >= min(g.killAt, o.Deadline-killLead) {
		signalGroup(g.Group, syscall.SIGKILL)
	}
}
