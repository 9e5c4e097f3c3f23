//go:build darwin || freebsd

package supervisor

import (
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

const sharedClock = unix.CLOCK_MONOTONIC

func executable() (string, error) { return os.Executable() }

func adopt(*syscall.SysProcAttr) {}

// ReapOrphans does nothing on these systems, where process 1 is always init.
func ReapOrphans() {}

func startOwnChild(child *exec.Cmd) error { return child.Start() }

// onlyZombies cannot tell on these systems.
func onlyZombies(int) bool { return false }

// anySuspended cannot tell on these systems.
func anySuspended(int) bool { return false }
