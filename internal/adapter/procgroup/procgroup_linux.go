package procgroup

import (
	"iter"
	"slices"
	"syscall"
)

// Lives reports whether any process of the group can still run.
func Lives(group int) bool { return syscall.Kill(-group, 0) != syscall.ESRCH && !OnlyZombies(group) }

// OnlyZombies reports whether the group has processes, and all of them have exited.
func OnlyZombies(group int) bool {
	// One scan misses the child of a process that forks and exits meanwhile.
	first := scanZombies(group)
	return len(first) > 0 && slices.Equal(first, scanZombies(group))
}

// scanZombies returns the group's processes, or nil unless all are zombies.
func scanZombies(group int) (zombies []int) {
	for pid, fields := range members(group) {
		if !isZombie(fields) {
			return nil
		}
		zombies = append(zombies, pid)
	}
	return zombies
}

// AnySuspended reports whether a signal has stopped a process of the group.
func AnySuspended(group int) bool {
	for _, fields := range members(group) {
		if len(fields) > stateField && fields[stateField] == "T" {
			return true
		}
	}
	return false
}

// members yields each process of the group with the result of stat.
func members(group int) iter.Seq2[int, []string] {
	return func(yield func(int, []string) bool) {
		for pid := range numbered("/proc") {
			if id, _ := syscall.Getpgid(pid); id == group && !yield(pid, stat(pid)) {
				return
			}
		}
	}
}
