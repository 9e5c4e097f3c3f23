//go:build linux || darwin || freebsd

package supervisor

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
)

// Main runs the supervisor and exits, if this process was started as one. Call it first in main.
func Main() {
	if len(os.Args) < 5 || os.Args[0] != processName {
		return
	}
	runtime.LockOSThread()         // The parent-death signal follows the thread that started the command.
	Signals()                      // The caller forwards them, so they are dropped here.
	signal.Ignore(syscall.SIGTSTP) // The command inherits this: a suspended command would keep the lock and the terminal.
	// The command must stop when it needs the terminal, even if these were ignored, as in a shell's $(...).
	signal.Notify(make(chan os.Signal, 1), syscall.SIGTTIN, syscall.SIGTTOU)
	orders := receive[order](openPipe(os.Args[1]))
	reports := json.NewEncoder(openPipe(os.Args[2]))
	result, deadline := supervise(os.Args[4:], orders, reports)
	result.Done = true
	if err := reports.Encode(result); errors.Is(err, syscall.EPIPE) { // The caller is dead.
		unlockSessionFile(os.Args[3], deadline)
	}
	os.Exit(0)
}

// unlockSessionFile is called when the caller and the job have both ended. Children can be left if they are daemons, or if /proc does not
// show them. They may still work, so it waits for them until the lock's deadline. A daemon must not keep the file locked after that,
// although it has inherited the descriptor.
func unlockSessionFile(number string, deadline time.Duration) {
	fd, err := strconv.Atoi(number)
	if err != nil {
		return // There is no session file.
	}
	for hasChildren() && now() < deadline {
		time.Sleep(tick)
	}
	sessionfile.Unlock(os.NewFile(uintptr(fd), "session file"))
}

// hasChildren collects the children that have ended, and reports whether any are left.
func hasChildren() bool {
	for {
		if child, err := syscall.Wait4(-1, nil, syscall.WNOHANG, nil); child <= 0 {
			return err != syscall.ECHILD
		}
	}
}

func openPipe(number string) *os.File {
	fd, err := strconv.Atoi(number)
	if err != nil {
		return nil // Reads and writes fail, so no command starts.
	}
	syscall.CloseOnExec(fd)
	return os.NewFile(uintptr(fd), "pipe")
}

// supervise also returns the last deadline that it has received.
func supervise(command []string, orders <-chan order, reports *json.Encoder) (report, time.Duration) {
	first := <-orders
	if first.stopDue() {
		return report{Stopped: true}, first.Deadline
	}
	w := startWitness()
	defer w.close()
	pid, err := startCommand(command, first.Foreground)
	if err != nil {
		signal.Ignore(syscall.SIGTTOU) // This process writes from the background.
		fmt.Fprintf(os.Stderr, "tenure: %q\n", err)
		return report{Status: StartStatus(err)}, first.Deadline
	}
	w.begin()
	return watchGroup(pid, command, first, orders, reports, w)
}

// startCommand starts a new process group. Like execvp, it gives a file of an unknown format to sh.
func startCommand(command []string, foreground bool) (int, error) {
	path, err := LookPath(command[0])
	if err != nil {
		return 0, err
	}
	attributes := &os.ProcAttr{
		Files: []*os.File{os.Stdin, os.Stdout, os.Stderr},
		Sys:   &syscall.SysProcAttr{Setpgid: true, Foreground: foreground},
	}
	adopt(attributes.Sys)
	process, err := os.StartProcess(path, command, attributes)
	if errors.Is(err, syscall.ENOENT) { // LookPath has found the file itself.
		return 0, fmt.Errorf("the interpreter of %s was not found (%w); check a script's first line, which must end with LF, not CRLF", path, syscall.ENOENT)
	}
	if errors.Is(err, syscall.ENOEXEC) {
		process, err = os.StartProcess("/bin/sh", append([]string{"/bin/sh", path}, command[1:]...), attributes)
	}
	if err != nil {
		return 0, err
	}
	return process.Pid, nil
}

func (o order) stopDue() bool { return o.Stop || now() >= o.Deadline-killLead-o.Warning }

// watchGroup follows the caller's orders until the job has ended.
func watchGroup(id int, command []string, o order, orders <-chan order, reports *json.Encoder, w *witness) (_ report, deadline time.Duration) {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	g := processGroup{report: report{Group: id, Witness: w.pid()}, forwarded: map[syscall.Signal]bool{}, named: map[int]bool{}}
	g.followsSetsid = !setsidHasOwnChild(command)
	defer g.messages.Wait()
	started := now()
	var sent report
	var filter signalFilter
	for {
		if g.report != sent {
			sent = g.report
			_ = reports.Encode(sent) // The caller may be dead.
		}
		select {
		case next, open := <-orders:
			if open {
				o = next
			} else { // The caller is dead.
				o.Stop = true
				orders = nil
			}
			switch {
			case next.Signal == 0:
			case next.AtOnce || next.Signal == syscall.SIGCONT || w.signals == nil:
				g.forward(next.Signal)
			default:
				filter.held = append(filter.held, arrival{next.Signal, now()})
			}
		case s, open := <-w.signals:
			if open {
				filter.reported = append(filter.reported, arrival{s, now()})
			} else {
				w.signals = nil
			}
		case <-ticker.C:
		}
		decided := g.deliver(&filter)
		var ended bool
		if decided || len(filter.held) == 0 || g.Stopped { // The meaning of an exit depends on whether a held signal is a broadcast.
			g.reap()
			ended = g.ended() // Before the clock is read, so that success means that the job ended under the lock.
		}
		g.Stopped = g.Stopped || o.stopDue()
		if g.Stopped && g.Finished { // The run will report a stop, so no daemon may be left.
			g.Finished = false
			ended = ended && g.ended()
		}
		if ended {
			return g.report, o.Deadline
		}
		g.TimedOut = g.TimedOut || g.killAt == 0 && o.MaxRuntime > 0 && now()-started >= o.MaxRuntime
		overdue := now() >= o.Deadline
		g.stopIfDue(o)
		if overdue && g.Stopped && len(g.refused) > 0 { // The lock has ended, so waiting protects nothing.
			return g.report, o.Deadline
		}
	}
}
