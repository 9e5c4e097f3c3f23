//go:build linux || darwin || freebsd

package supervisor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tenure-go/tenure/ownership"
)

// Supported returns an error if this system cannot supervise a command.
func Supported() error { return nil }

// Signals catches the signals to forward. Those that are ignored, as under nohup, stay ignored.
func Signals() chan os.Signal {
	signals := make(chan os.Signal, 16)
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM} {
		if !signal.Ignored(s) {
			signal.Notify(signals, s)
		}
	}
	return signals
}

// Run returns the command's exit status once its whole process group has ended.
func Run(t *ownership.Tenure, job Job) (int, error) {
	self, selfErr := executable()
	theirOrders, orders, ordersErr := os.Pipe()
	reports, theirReports, reportsErr := os.Pipe()
	defer orders.Close()
	defer reports.Close()
	supervisor := &exec.Cmd{
		Path: self, Args: append([]string{processName}, job.Command...), Env: job.Env, Err: cmp.Or(selfErr, ordersErr, reportsErr),
		Stdin: job.Stdin, Stdout: job.Stdout, Stderr: job.Stderr, ExtraFiles: []*os.File{theirOrders, theirReports},
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true}, // A signal to the caller's group must not reach it.
	}
	err := supervisor.Start()
	theirOrders.Close()
	theirReports.Close()
	if err != nil {
		return 0, fmt.Errorf("starting the supervisor: %w", err)
	}
	foreground := job.Stdin == os.Stdin && ownsTerminal()
	if foreground {
		signal.Ignore(syscall.SIGTTOU)
		defer takeTerminal()
	}
	held := t.Context()
	last := direct(held, t, job, foreground, supervisor.Process, orders, receive[report](reports))
	if !last.Done {
		for limit := now() + time.Second; signalGroup(last.Group, syscall.SIGKILL) && now() < limit; {
			time.Sleep(tick)
		}
	}
	switch err := supervisor.Wait(); {
	case last.Stopped || !last.Done && held.Err() != nil:
		return 0, fmt.Errorf("%w: %w", ErrStopped, cmp.Or(errors.Unwrap(context.Cause(held)), errors.New("it was not renewed in time")))
	case !last.Done:
		return 0, fmt.Errorf("the supervisor ended (%v), so the command was killed", err)
	}
	return last.Status, nil
}

// direct sends orders until the supervisor ends, and returns its last report.
func direct(held context.Context, t *ownership.Tenure, job Job, foreground bool, supervisor *os.Process, orders *os.File, reports <-chan report) (last report) {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	var sent order
	var killed bool
	for o := (order{Warning: job.Warning, KillAfter: job.KillAfter, Foreground: foreground}); ; {
		// The shared clock is read first, so that a pause between the two reads shortens the deadline.
		deadline := now() + time.Until(t.Deadline())
		switch o.Stop = held.Err() != nil; {
		case !o.Stop && deadline > o.Deadline+tick:
			o.Deadline = deadline
		case o.Stop && errors.Is(t.Err(), ownership.ErrRefused) && !errors.Is(t.Err(), ownership.ErrRevoked):
			o.Deadline = min(o.Deadline, now()) // Another process may already hold the lock.
		}
		if o != sent {
			_ = orders.SetWriteDeadline(time.Now().Add(tick)) // The pipe of a frozen supervisor fills up.
			if json.NewEncoder(orders).Encode(o) == nil {
				o.Signal = 0
				sent = o
			}
		}
		if now() >= o.Deadline-tick && !last.Done {
			found := signalGroup(last.Group, syscall.SIGKILL)
			killed = killed || found
			_ = supervisor.Signal(syscall.SIGCONT)
		}
		select {
		case r, open := <-reports:
			if !open {
				last.Stopped = last.Stopped || killed // A frozen supervisor does not know why the group ended.
				return last
			}
			if foreground && r.Exited && !last.Exited {
				takeTerminal() // Background processes ignore Ctrl-C, so this process must receive it.
				defer time.AfterFunc(time.Second, job.OnWait).Stop()
			}
			last = r
		case s := <-job.Signals:
			o.Signal = s.(syscall.Signal)
		case <-ticker.C:
		}
	}
}

func takeTerminal() { _ = unix.IoctlSetPointerInt(0, unix.TIOCSPGRP, syscall.Getpgrp()) }

// ownsTerminal reports whether the command may take the terminal. In a pipeline, a pager may need it instead.
func ownsTerminal() bool {
	group, err := unix.IoctlGetInt(0, unix.TIOCGPGRP)
	out, outErr := os.Stdout.Stat()
	return err == nil && group == syscall.Getpgrp() && outErr == nil && out.Mode()&os.ModeNamedPipe == 0
}
