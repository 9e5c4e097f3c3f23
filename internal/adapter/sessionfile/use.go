package sessionfile

import (
	"os"
	"path/filepath"
)

// Use says why a file is locked. It helps a successor to decide whether to wait, and proves nothing.
type Use int

const (
	Live      Use = iota // The file's process runs, or nothing is known.
	Stopping             // It has called [File.MarkStopping].
	Inherited            // It has exited, and other processes still have its descriptor.
)

// The file's process locks these bytes through its writer, which no other program inherits. Such locks are independent of the flock.
const liveByte, stoppingByte = 0, 1

// MarkStopping tells a successor that this process is about to exit.
func (f *File) MarkStopping() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.writer != nil {
		lockByte(f.writer, stoppingByte)
	}
}

// Replace deletes a file whose use is Inherited, so that [Open] creates a new one. The TTL then applies to the sessions that it listed.
func Replace(path string) error {
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	return os.Remove(target)
}
