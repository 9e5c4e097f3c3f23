package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
	"github.com/tenure-go/tenure/internal/adapter/procgroup"
	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func isLocked(path string) bool {
	_, err := sessionfile.Read(path)
	return errors.Is(err, sessionfile.ErrInUse)
}

// startWithFile runs a script with a session file, and with a TTL that outlasts the test.
func (c cli) startWithFile(script string, flags ...string) (_ job, path string) {
	path = filepath.Join(c.TempDir(), "session")
	j := c.startScript(script, append([]string{"--ttl=5m", "--session-file", path}, flags...)...)
	c.Cleanup(func() { _ = syscall.Kill(j.grandchild, syscall.SIGKILL) })
	return j, path
}

// Each case leaves only one of the three things that show that the command lives.
func TestFileIsLockedWhileTheCommandLives(t *testing.T) {
	t.Parallel()
	const closeAll = "exec 3>&- 4>&- 5>&- 6>&- 7>&- 8>&- 9>&-; "
	for name, script := range map[string]string{
		"supervisor":    closeAll + `trap "" TERM; setsid sleep 60 & trap - TERM; `, // Only the daemon ignores SIGTERM.
		"descriptor":    "setsid sleep 60 & ",
		"process group": closeAll + "sleep 60 & ",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, _, _ := onCassandra(t)
			j, path := c.startWithFile(script+printIDs+"; exec sleep 60", "--kill-after=5m")
			testutil.Until(t, patience, "the file names the group", func() bool {
				data, _ := os.ReadFile(path)
				return bytes.Contains(data, []byte(`"command"`))
			})
			if name != "process group" {
				j.awaitDaemon(t)
			}
			j.killCaller(t, name != "supervisor")
			testutil.Until(t, patience, "the shell has ended", func() bool { return !running(j.command) })
			for range 10 {
				time.Sleep(50 * time.Millisecond)
				if !isLocked(path) {
					t.Fatal("the file proves an exit while a process of the command lives")
				}
			}
			testutil.Must(t, syscall.Kill(j.grandchild, syscall.SIGKILL))
			c.want(0, "ended the session of", "end-session", path)
			c.want(0, "(vacant)", "holder", "job")
		})
	}
}

// killCaller kills tenure, and optionally its supervisor before either can react to the other's end.
func (j job) killCaller(t *testing.T, withSupervisor bool) {
	if withSupervisor {
		testutil.Must(t, j.Process.Signal(syscall.SIGSTOP))
		testutil.Until(t, patience, "tenure has stopped", func() bool { return procgroup.AnySuspended(j.Process.Pid) })
		testutil.Must(t, syscall.Kill(j.supervisor, syscall.SIGKILL))
	}
	testutil.Must(t, j.Process.Kill())
}

func (j job) awaitDaemon(t *testing.T) {
	testutil.Until(t, patience, "the daemon has left the group", func() bool {
		group, _ := syscall.Getpgid(j.grandchild)
		return group == j.grandchild
	})
}

func TestDaemonDoesNotKeepTheFileLocked(t *testing.T) {
	ttl := shortTTL(t)
	t.Parallel()
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		c, _, _ := onCassandra(t)
		j, path := c.startWithFile("sleep 60 & setsid sleep 60 >/dev/null & "+printIDs, ttl)
		j.awaitDaemon(t)
		j.awaitCommandExit(t)
		testutil.Must(t, j.Process.Signal(s))
		testutil.Until(t, patience, "the file is unlocked", func() bool { return !isLocked(path) })
		if j.running() {
			t.Errorf("the daemon survived %v", s)
		}
	}
	c, _, _ := onCassandra(t)
	j, path := c.startWithFile("setsid sleep 60 >/dev/null & " + printIDs)
	testutil.Until(t, patience, "tenure has exited", func() bool { return !running(j.Process.Pid) })
	if isLocked(path) || !j.running() {
		t.Errorf("after a finished run, the file is locked: %v; the daemon runs: %v", isLocked(path), j.running())
	}
}

// startFollower starts "tenure end-session --follow", and returns its standard error.
func startFollower(t *testing.T, c cli, path string) (*exec.Cmd, *transcript) {
	out := &transcript{}
	sidecar := exec.CommandContext(t.Context(), "/proc/self/exe")
	sidecar.Args = slices.Concat([]string{"tenure"}, c.flags, []string{"end-session", "--follow", path})
	sidecar.Stderr = out
	testutil.Must(t, sidecar.Start())
	return sidecar, out
}

func TestFollowerHandlesEachExitAndTheLastOneAfterItsSignal(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	path := filepath.Join(t.TempDir(), "later", "session")
	sidecar, out := startFollower(t, c, path)
	await := func(text string, count int) {
		t.Helper()
		testutil.Until(t, patience, "the sidecar says "+text, func() bool { return strings.Count(out.String(), text) == count })
	}
	await("no such file", 1)
	testutil.Must(t, os.Mkdir(filepath.Dir(path), 0o700))
	for round := range 2 {
		j := c.startScript("sleep 60 & "+printIDs+"; wait", "--ttl=5m", "--session-file", path)
		testutil.Must(t, sidecar.Process.Signal(syscall.SIGSTOP))
		testutil.Must(t, j.Process.Kill())
		testutil.Until(t, patience, "the file is unlocked", func() bool { return !isLocked(path) })
		if round == 1 {
			testutil.Must(t, sidecar.Process.Signal(syscall.SIGTERM))
		}
		testutil.Must(t, sidecar.Process.Signal(syscall.SIGCONT))
		await("ended the session of", round+1)
	}
	if err := sidecar.Wait(); err != nil || strings.Count(out.String(), "\n") != 3 {
		t.Errorf("%v: %s", err, out)
	}
}

// A new file is empty until its process has written it.
func TestFollowerWaitsBeforeItReportsANewProblem(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	folder := filepath.Join(t.TempDir(), "later")
	sidecar, out := startFollower(t, c, filepath.Join(folder, "session"))
	t.Cleanup(func() { _ = sidecar.Wait() })
	testutil.Until(t, patience, "the folder is reported", func() bool { return strings.Contains(out.String(), "no such file") })

	prepared := folder + ".new"
	testutil.Must(t, os.Mkdir(prepared, 0o700))
	testutil.Must(t, os.WriteFile(filepath.Join(prepared, "session"), nil, 0o600))
	created := time.Now()
	testutil.Must(t, os.Rename(prepared, folder))
	testutil.Until(t, patience, "the file is reported", func() bool { return strings.Contains(out.String(), "it is empty") })
	if waited := time.Since(created); waited < settleTime {
		t.Errorf("the empty file was reported after %v, want at least %v", waited, settleTime)
	}
}

func TestRestartedRunTakesTheLockAtOnce(t *testing.T) {
	t.Parallel()
	cassandra, _, _ := onCassandra(t)
	kafka, _ := onKafka(t)
	for _, c := range []cli{cassandra, kafka} {
		j, path := c.startWithFile("sleep 60 & " + printIDs + "; wait")
		testutil.Must(t, j.Process.Kill())
		testutil.Until(t, patience, "the file is unlocked", func() bool { return !isLocked(path) })
		c.want(0, "restarted", "run", "--no-wait", "--session-file", path, "job", "--", "echo", "restarted")
		c.want(0, "had already ended", "end-session", path)
	}
}

func TestBadSessionFiles(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	missing := filepath.Join(t.TempDir(), "missing", "session")
	c.want(console.ExitUsage, "--session-file", "run", "--session-file=", "job", "--", "true")
	c.want(console.ExitRunFailed, "must be a file that this process can write", "run", "--session-file", missing, "job", "--", "true")
	c.want(console.ExitFailed, "proves no exit", "end-session", missing)
	j, inUse := c.startWithFile("sleep 60 & " + printIDs + "; wait")
	c.want(console.ExitRunFailed, "must not be in use by another live process", "run", "--session-file", inUse, "other", "--", "true")
	c.want(console.ExitRunFailed, fmt.Sprint("process ", j.Process.Pid), "run", "--session-file", inUse, "other", "--", "true")
	c.want(console.ExitUsage, "needs the path", "end-session")
	other := endpointtest.File(t, "other data")
	c.want(0, "it has other data", "run", "--session-file", other, "other", "--", "true")
	if data, _ := os.ReadFile(other); string(data) != "other data" {
		t.Errorf("the file now has %q", data)
	}
}

func TestRestartStartsAfterTheTTLIfADaemonHasTheFile(t *testing.T) {
	ttl := shortTTL(t)
	t.Parallel()
	c, _, _ := onCassandra(t)
	j, path := c.startWithFile("setsid sleep 60 >/dev/null & "+printIDs+"; wait", ttl)
	j.awaitDaemon(t)
	j.killCaller(t, true)
	restart := []string{ttl, "run", "--session-file", path, "job", "--", "echo", "restarted"}
	daemon := fmt.Sprintf(`process %d ("sleep")`, j.grandchild)
	c.want(console.ExitNotAcquired, daemon, append([]string{"--timeout=3s"}, restart...)...)
	if out := c.want(0, "restarted", restart...); !strings.Contains(out, "replaced the session file, because it is still in use by "+daemon) {
		t.Errorf("the daemon is not named: %s", out)
	}
	if out := c.want(0, "", restart...); out != "restarted\n" || !j.running() {
		t.Errorf("the next run printed %q; the daemon runs: %v", out, j.running())
	}
}

func TestRestartWaitsForACommandThatIsStopping(t *testing.T) {
	t.Parallel()
	together(t, map[string]syscall.Signal{"SIGTERM": syscall.SIGTERM, "SIGKILL": syscall.SIGKILL}, func(t *testing.T, s syscall.Signal) {
		c, _, _ := onCassandra(t)
		log := endpointtest.File(t, "")
		j, path := c.startWithFile(`trap "sleep 3; echo stopped >`+log+`; exit" TERM; sleep 60 & `+printIDs+"; wait", "--kill-after=1m")
		testutil.Must(t, j.Process.Signal(s))
		c.want(0, "stopped\n", "run", "--session-file", path, "job", "--", "cat", log)
	})
}
