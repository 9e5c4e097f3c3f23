//go:build unix

package main

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// byWhat names the means, for people.
const byWhat = "by SIGSTOP"

// freeze stops the process and waits until it has stopped.
func freeze(p *os.Process) error {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	for { // SIGSTOP cannot be held back, so this does not take long
		var status unix.WaitStatus
		// What has ended is reaped by this, and the other wait for it fails; a
		// story with such an end fails anyway.
		_, err := unix.Wait4(p.Pid, &status, unix.WUNTRACED, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return fmt.Errorf("waiting for it to stop: %w", err)
		case !status.Stopped():
			return errors.New("the process has exited")
		default:
			return nil
		}
	}
}

func thaw(p *os.Process) error { return p.Signal(syscall.SIGCONT) }
