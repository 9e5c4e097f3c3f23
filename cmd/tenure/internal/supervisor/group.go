//go:build linux || darwin || freebsd

package supervisor

import (
	"cmp"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"
)

// processGroup is the job: the command's process group, and the descendants that have left it. It runs until all of them have ended.
//
//  1. The supervisor stops the job when the lock ends, and after MaxRuntime.
//  2. It also stops the processes that outlive the command if the job was interrupted, because a shell's
//     background processes ignore SIGINT and SIGQUIT.
//  3. Signals are forwarded only to the group, because a command may stop its other groups in an order of its own. If a signal has
//     ended the command, the supervisor stops those that are left when the group has ended.
//  4. A daemon is no part of the job if the command has finished: it has exited, and no signal was the cause. A stop includes daemons.
//  5. A process that cannot be signalled is named, and keeps the lock until that ends.
//  6. A job that the supervisor stopped never reports success, unless the command has handled the signal of rule 3.
type processGroup struct {
	report
	forwarded   map[syscall.Signal]bool
	interrupted bool
	askedToStop bool          // Unlike interrupted, it stays set if the command exits with 0.
	allHaveTerm bool          // SIGTERM was broadcast.
	exitedAt    time.Duration // The value of now at which the command was collected.
	killAt      time.Duration // A value of now, or 0 until the job is being stopped.
	nextScan    time.Duration
	groupEnded  bool

	followsSetsid bool

	refused  []int // The processes that the last signal did not reach.
	named    map[int]bool
	messages sync.WaitGroup
}

func isInterrupt(s syscall.Signal) bool {
	return s == syscall.SIGINT || s == syscall.SIGQUIT || s == syscall.SIGTERM
}

func (g *processGroup) signal(s syscall.Signal) {
	if g.groupEnded { // Its id can be reused.
		return
	}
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
	g.allHaveTerm = g.allHaveTerm || s == syscall.SIGTERM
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
		g.askedToStop = true
		g.Finished = false
		if g.Exited {
			g.Status = cmp.Or(g.Status, signalStatus+int(s))
		}
	}
}

// anyChild is the argument of wait4 for all children.
const anyChild = -1

// reap collects the children that have ended. On Linux they include the command's orphans.
func (g *processGroup) reap() {
	for {
		next := changedChild()
		if next == 0 || !g.followSetsid() {
			return
		}
		var s syscall.WaitStatus
		switch child, _ := syscall.Wait4(next, &s, syscall.WNOHANG|syscall.WUNTRACED, nil); {
		case child <= 0 && next == anyChild:
			return
		case child <= 0: // It was setsid, or it has been continued.
		case child == g.Group && !g.Exited && !s.Exited() && !s.Signaled():
			g.Suspended = s.StopSignal()
		case child == g.Group && !g.Exited:
			g.commandExited(s)
		case g.Exited && s.Signaled() && g.forwarded[s.Signal()]:
			g.Status = cmp.Or(g.Status, signalStatus+int(s.Signal()))
			g.Finished = false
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
	signalled := g.Killed || g.askedToStop || g.forwarded[syscall.SIGHUP] || g.forwarded[syscall.Signal(g.Status-signalStatus)]
	if g.Status == 0 { // The command has handled any signals, and its children may be finishing its output.
		g.interrupted = false
		clear(g.forwarded)
	}
	// The terminal sends Ctrl-C directly to the group, so only the status shows it.
	g.interrupted = g.interrupted || isInterrupt(syscall.Signal(g.Status-signalStatus))
	signalled = signalled || g.interrupted
	g.Finished = !signalled && g.killAt == 0
}

// ended reports whether no process of the job can run any more.
func (g *processGroup) ended() bool {
	g.groupEnded = g.groupEnded || g.groupHasEnded()
	// Only this process collects its children, so every descendant has an ancestor among them.
	return g.groupEnded && len(g.descendants().children()) == 0
}

func (g *processGroup) groupHasEnded() bool {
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

func (g *processGroup) descendants() descendants { return g.descendantsOf(os.Getpid()) }

// mustStop applies rules 1 to 3.
func (g *processGroup) mustStop() bool {
	leftBehind := g.Exited && g.interrupted || g.groupEnded && !g.Finished
	return g.Stopped || g.TimedOut || leftBehind && !g.justExited()
}

// stopIfDue sends SIGTERM once, and SIGKILL after KillAfter or just before the deadline.
func (g *processGroup) stopIfDue(o order) {
	if g.killAt == 0 && g.mustStop() {
		g.Finished = false // The stop includes daemons.
		g.killAt = now() + o.KillAfter
		g.terminate()
	}
	if g.killAt != 0 && now() >= min(g.killAt, o.Deadline-killLead) {
		g.signal(syscall.SIGKILL)
		_, g.refused = signalEach(g.descendants().all(), syscall.SIGKILL)
	}
	g.nameRefused()
}

// terminate avoids a second SIGTERM unless the stop has a new cause, because many programs then skip their clean-up.
func (g *processGroup) terminate() {
	newCause := g.Stopped || g.TimedOut
	all := g.descendants().all() // Before the group's signal, which makes processes change their parent.
	if newCause || !g.forwarded[syscall.SIGTERM] {
		g.signal(syscall.SIGTERM)
	}
	if newCause || !g.allHaveTerm {
		signalEach(slices.DeleteFunc(slices.Clone(all), g.inGroup), syscall.SIGTERM)
	}
	signalEach(all, syscall.SIGCONT)
	_, g.refused = signalEach(all, 0)
}

func (g *processGroup) inGroup(pid int) bool {
	group, _ := syscall.Getpgid(pid)
	return group == g.Group
}

// nameRefused names each process once. It does not wait for a standard error that is full.
func (g *processGroup) nameRefused() {
	for _, pid := range g.refused {
		if !g.named[pid] {
			g.named[pid] = true
			message := cannotStop(pid)
			signal.Ignore(syscall.SIGTTOU) // This process writes from the background.
			g.messages.Go(func() { _, _ = os.Stderr.WriteString(message) })
		}
	}
}
