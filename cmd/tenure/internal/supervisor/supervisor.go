//go:build linux || darwin || freebsd

package supervisor

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"time"
)

// Main runs the supervisor and exits, if this process was started as one. Call it first in main.
func Main() {
	if len(os.Args) < 2 || os.Args[0] != processName {
		return
	}
	runtime.LockOSThread() // The parent-death signal follows the thread that started the command.
	syscall.CloseOnExec(ordersFD)
	syscall.CloseOnExec(reportsFD)
	Signals()                      // The caller forwards them, so they are dropped here.
	signal.Ignore(syscall.SIGTSTP) // The command inherits this: a suspended command would keep the lock and the terminal.
	reports := json.NewEncoder(os.NewFile(reportsFD, "reports"))
	result := supervise(os.Args[1:], receive[order](os.NewFile(ordersFD, "orders")), reports)
	result.Done = true
	_ = reports.Encode(result) // The caller may be dead.
	os.Exit(0)
}

func supervise(command []string, orders <-chan order, reports *json.Encoder) report {
	first := <-orders
	if first.stopDue() {
		return report{Stopped: true}
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Foreground: first.Foreground}
	adopt(cmd.SysProcAttr)
	if err := cmd.Start(); err != nil {
		fmt.Fprintf(os.Stderr, "tenure: %q\n", err)
		return report{Status: StartStatus(err)}
	}
	return watchGroup(cmd.Process.Pid, first, orders, reports)
}

func (o order) stopDue() bool { return o.Stop || now() >= o.Deadline-killLead-o.Warning }

// watchGroup follows the caller's orders until the group has ended.
func watchGroup(id int, o order, orders <-chan order, reports *json.Encoder) report {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	g := processGroup{report: report{Group: id}, forwarded: map[syscall.Signal]bool{}}
	var sent report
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
			if next.Signal != 0 {
				g.forward(next.Signal)
			}
		case <-ticker.C:
		}
		g.reap()
		ended := g.ended() // Before the clock is read, so that success means that the group ended under the lock.
		g.Stopped = g.Stopped || o.stopDue()
		if ended {
			return g.report
		}
		g.stopIfDue(o)
	}
}
