package main

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func (j job) awaitCommandExit(t *testing.T) {
	testutil.Until(t, patience, "the command has exited", func() bool { return syscall.Kill(j.command, 0) != nil })
}

// shellStatus returns what a shell shows in $?.
func shellStatus(state *os.ProcessState) int {
	if s := state.Sys().(syscall.WaitStatus); s.Signaled() {
		return 128 + int(s.Signal())
	}
	return state.ExitCode()
}

func (j job) wantStatus(t *testing.T, status int) {
	t.Helper()
	testutil.Until(t, patience, "tenure has exited", func() bool { return !running(j.Process.Pid) })
	j.Wait()
	if shellStatus(j.ProcessState) != status || j.running() {
		t.Errorf("%v, want %d; the background process runs: %v", j.ProcessState, status, j.running())
	}
}

func TestRunWaitsForProcessSubstitution(t *testing.T) {
	testutil.SkipIfShort(t)
	c, _, _ := onCassandra(t)
	dump := filepath.Join(t.TempDir(), "dump.gz")
	c.want(0, "", "run", "job", "--", "bash", "-c", `seq 1000000 | tee >(sort -r | gzip >"$0") >/dev/null`, dump)
	c.want(0, "1000000", "run", "job", "--", "sh", "-c", `gzip -dc "$0" | wc -l`, dump)
}

func TestRunKeepsTheLockForBackgroundProcesses(t *testing.T) {
	c, _, _ := onCassandra(t)
	for _, test := range []struct {
		end    string
		status int
	}{
		{"exit 0", 0},
		{"exit 7", 7},
		{"kill -KILL $$", 137},
		{`trap "exit 0" INT; read -r _ _ _ tenure _ </proc/$PPID/stat; kill -INT $tenure; wait`, 0},
	} {
		gate := endpointtest.File(t, "")
		j := c.startScript(fmt.Sprintf(`trap "" INT; (while [ -e %s ]; do sleep 0.05; done; : >%[1]s) & %s; %s`, gate, printIDs, test.end), "--kill-after=0", longTTL)
		j.awaitCommandExit(t)
		c.want(console.ExitNotAcquired, "is held by", "run", "--no-wait", "job", "--", "true")
		testutil.Must(t, os.Remove(gate))
		j.wantStatus(t, test.status)
		if _, err := os.Stat(gate); err != nil {
			t.Errorf("%s: the background process did not finish", test.end)
		}
	}
}

func TestRunSignalsBackgroundProcesses(t *testing.T) {
	c, _, _ := onCassandra(t)
	const stubborn = `trap "" TERM; sleep 60 & ` + printIDs
	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGUSR1} {
		j := c.startScript(stubborn, "--kill-after=100ms", longTTL)
		j.awaitCommandExit(t)
		testutil.Must(t, j.Process.Signal(s))
		j.wantStatus(t, 128+int(s))
	}
	j := c.startScript("ulimit -c 0; "+stubborn+"; exec sleep 60", "--kill-after=100ms", longTTL)
	testutil.Must(t, syscall.Kill(j.command, syscall.SIGQUIT)) // as from a terminal, which bypasses tenure
	j.wantStatus(t, 128+int(syscall.SIGQUIT))
}

func TestRunLosesTheLockAfterTheCommand(t *testing.T) {
	t.Parallel()
	together(t, map[string]bool{"running supervisor": false, "frozen supervisor": true}, func(t *testing.T, frozen bool) {
		var flags []string
		if frozen {
			flags = append(flags, shortTTL(t))
		}
		c, _, _ := onCassandra(t)
		j := c.startScript("sleep 60 & "+printIDs, flags...)
		j.awaitCommandExit(t)
		if frozen {
			testutil.Must(t, syscall.Kill(j.supervisor, syscall.SIGSTOP))
		}
		c.want(0, "", "revoke", "--yes", fmt.Sprint("--force=", frozen), "job")
		j.wantStatus(t, console.ExitLost)
	})
}

func TestRunDoesNotWaitForZombies(t *testing.T) {
	c, _, _ := onCassandra(t)
	// The short sleep stays in the group. Its parent leaves the group and never collects it.
	j := c.startScript("(sleep 0.3 & exec setsid sleep 60) >/dev/null & "+printIDs, longTTL)
	defer syscall.Kill(j.grandchild, syscall.SIGKILL)
	testutil.Until(t, patience, "tenure has exited", func() bool { return !running(j.Process.Pid) })
	testutil.Must(t, j.Wait())
}
