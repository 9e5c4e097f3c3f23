package sessionfile

import (
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/tenure-go/tenure/internal/adapter/procgroup"
)

// Inspect returns the use of a locked file, and names the other processes that visibly have it open.
func Inspect(path string) (_ Use, processes []string) {
	path, _ = filepath.EvalSymlinks(path) // After an error it is empty, and cannot be opened.
	file, info, err := openRegular(path, os.O_RDONLY)
	if err != nil {
		return Live, nil
	}
	defer file.Close()
	stopping := byteIsLocked(file, stoppingByte) // Before the search, or a process that exits during it would count as live.
	for pid := range procgroup.Opening(info) {
		if name := procgroup.Describe(pid); pid != os.Getpid() && !slices.Contains(processes, name) {
			processes = append(processes, name)
		}
	}
	start := make([]byte, len(magic))
	_, _ = file.ReadAt(start, 0) // After an error it differs from magic.
	switch {
	case stopping:
		return Stopping, processes
	case byteIsLocked(file, liveByte) || string(start) != magic:
		return Live, processes
	}
	return Inherited, processes
}

func lockByte(writer *os.File, offset int64) {
	_ = unix.FcntlFlock(writer.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK, Start: offset, Len: 1}) // It is only a hint.
}

func byteIsLocked(file *os.File, offset int64) bool {
	lock := unix.Flock_t{Type: unix.F_RDLCK, Start: offset, Len: 1}
	return unix.FcntlFlock(file.Fd(), unix.F_OFD_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}
