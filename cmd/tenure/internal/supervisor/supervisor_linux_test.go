package supervisor

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestSurvivorKeepsTheSessionFileUntilTheDeadline(t *testing.T) {
	path := filepath.Join(t.TempDir(), "session")
	file, err := sessionfile.Open(t.Context(), path, func(err error) { t.Error(err) })
	testutil.Must(t, err)
	defer file.Close()
	survivor := exec.Command("sleep", "60")
	survivor.ExtraFiles = []*os.File{file.Descriptor()}
	testutil.Must(t, survivor.Start())
	defer survivor.Wait()
	defer survivor.Process.Kill()
	fd, err := syscall.Dup(int(file.Descriptor().Fd()))
	testutil.Must(t, err)
	deadline := now() + 200*time.Millisecond
	unlockSessionFile(strconv.Itoa(fd), deadline)
	if now() < deadline {
		t.Error("the file was unlocked before the deadline")
	}
	if _, err := sessionfile.Read(path); err != nil {
		t.Errorf("after the deadline: %v", err)
	}
}
