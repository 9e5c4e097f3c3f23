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
	_ = reports.Encode(report{Group: cmd.Process.Pid})
	return watchGroup(cmd.Process.Pid, first, orders)
}

func (o order) stopDue() bool { return o.Stop || now() >= o.Deadline-killLead-o.Warning }

// watchGroup returns when the group is empty. It stops the group when the lock ends or the command exits.
func watchGroup(group int, o order, orders <-chan order) (r report) {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	var exited bool
	var terminated time.Duration
	for {
		select {
		case next, open := <-orders:
			if !open { // The caller is dead.
				o.Stop, orders = true, nil
			} else if o = next; o.Signal != 0 {
				signalGroup(group, o.Signal)
				signalGroup(group, syscall.SIGCONT) // A command that waits for the terminal is stopped.
			}
		case <-ticker.C:
		}
		r.Stopped = r.Stopped || !exited && o.stopDue()
		if status, ok := reap(group); ok {
			r.Status, exited = status, true
		}
		if terminated == 0 && (r.Stopped || exited) {
			terminated = now()
			signalGroup(group, syscall.SIGTERM)
		}
		if terminated == 0 {
			continue
		}
		killAt := min(terminated+o.KillAfter, o.Deadline-killLead)
		if now() >= killAt {
			signalGroup(group, syscall.SIGKILL)
		}
		if exited && !signalGroup(group, 0) {
			return r
		}
	}
}

// reap collects all children that have ended, and returns the shell's exit status for pid if it is among them.
func reap(pid int) (status int, found bool) {
	for {
		var s syscall.WaitStatus
		switch child, _ := syscall.Wait4(-1, &s, syscall.WNOHANG, nil); {
		case child <= 0:
			return status, found
		case child == pid && s.Signaled():
			status, found = 128+int(s.Signal()), true
		case child == pid:
			status, found = s.ExitStatus(), true
		}
	}
}
