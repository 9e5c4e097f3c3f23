// Package sessionfiletest lets a test in virtual time simulate the exit of a process that has a session file.
package sessionfiletest

import (
	"path/filepath"
	"runtime"
	"testing"

	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// NewPath returns the path of a file that does not exist yet.
func NewPath(t testing.TB) string {
	if runtime.GOOS != "linux" {
		t.Skip("not applicable: session files need Linux")
	}
	return filepath.Join(t.TempDir(), "session")
}

// Exit releases this process's lock of the file, as the kernel does at an exit. The caller must have cut off the file's clients.
func Exit(t testing.TB, path string) {
	file, err := sessionfile.Open(t.Context(), path, func(err error) { t.Error(err) })
	testutil.Must(t, err)
	sessionfile.Unlock(file.Descriptor())
	file.Close()
}
