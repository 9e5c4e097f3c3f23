package supervisor

import (
	"syscall"

	"golang.org/x/sys/unix"
)

const sharedClock = unix.CLOCK_BOOTTIME

// executable works even if the file was replaced while this process waited for the lock.
func executable() (string, error) { return "/proc/self/exe", nil }

// adopt makes this process reap the command's orphans, and makes the command die with it.
func adopt(command *syscall.SysProcAttr) {
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) // If it fails, init reaps them.
	command.Pdeathsig = syscall.SIGKILL
}
