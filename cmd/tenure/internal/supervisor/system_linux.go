package supervisor

import (
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/tenure-go/tenure/internal/adapter/procgroup"
)

const sharedClock = unix.CLOCK_BOOTTIME

// executable works even if the file was replaced while this process waited for the lock.
func executable() (string, error) {
	const path = "/proc/self/exe"
	if _, err := os.Lstat(path); err != nil {
		return "", fmt.Errorf("tenure run needs /proc to supervise the command: %w; mount it with: mount -t proc proc /proc", err)
	}
	return path, nil
}

// adopt makes this process reap the command's orphans, and makes the command die with it.
func adopt(command *syscall.SysProcAttr) {
	becomeSubreaper()
	command.Pdeathsig = syscall.SIGKILL
}

func becomeSubreaper() {
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) // If it fails, init adopts the orphans.
}

// onlyZombies reports whether all processes of the group have exited. A zombie keeps the group in existence if its
// parent has left the group and does not collect it.
func onlyZombies(group int) bool {
	if unix.Waitid(unix.P_PGID, group, new(unix.Siginfo), unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil) != unix.ECHILD {
		return false // This process has a child in the group.
	}
	return procgroup.OnlyZombies(group)
}

func anySuspended(group int) bool { return procgroup.AnySuspended(group) }

func groupLives(group int) bool { return procgroup.Lives(group) }

func childrenOf(pid int) []int { return procgroup.Children(pid) }

func isZombie(pid int) bool { return procgroup.IsZombie(pid) }

func nameOf(pid int) string { return procgroup.Name(pid) }

func describe(pid int) string { return procgroup.Describe(pid) }
