package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// stubbornWork ignores SIGTERM, and prints the ids that startScript needs. The script must export them as IDS.
const stubbornWork = `sh -c 'trap "" TERM; echo $IDS $$; exec sleep 60'`

// startWork runs a script in which WORK stands for stubbornWork.
func (c cli) startWork(script string, flags ...string) job {
	j := c.startScript(`export IDS="$PPID $$"; `+strings.ReplaceAll(script, "WORK", stubbornWork), flags...)
	c.Cleanup(func() { _ = syscall.Kill(j.grandchild, syscall.SIGKILL) })
	return j
}

// together runs subtests at once. They mostly wait, so -parallel is too low a limit.
func together[T any](t *testing.T, cases map[string]T, test func(*testing.T, T)) {
	var all sync.WaitGroup
	for name, c := range cases {
		all.Go(func() { t.Run(name, func(t *testing.T) { test(t, c) }) })
	}
	all.Wait()
}

func TestNoDescendantOutlivesTheLock(t *testing.T) {
	t.Parallel()
	send := func(s syscall.Signal) func(cli, job) {
		return func(c cli, j job) { testutil.Must(c.T, j.Process.Signal(s)) }
	}
	revoke := func(c cli, _ job) { c.want(0, "", "revoke", "--yes", "job") }
	toSupervisor := func(s syscall.Signal) func(cli, job) {
		return func(c cli, j job) {
			time.Sleep(200 * time.Millisecond) // It reports the group just after the command starts.
			testutil.Must(c.T, syscall.Kill(j.supervisor, s))
			if s == syscall.SIGSTOP {
				revoke(c, j)
			}
		}
	}
	type fault struct {
		script string
		apply  func(cli, job)
		status int
	}
	together(t, map[string]fault{
		"timeout and SIGTERM":     {"timeout 60 WORK; echo done", send(syscall.SIGTERM), 143},
		"timeout and SIGKILL":     {"timeout 60 WORK; echo done", send(syscall.SIGKILL), 137},
		"setsid and SIGHUP":       {"setsid WORK; echo done", send(syscall.SIGHUP), 129},
		"setsid and a revocation": {"setsid WORK; echo done", revoke, console.ExitLost},
		"orphan and SIGTERM":      {"setsid -f WORK; sleep 60", send(syscall.SIGTERM), 143},
		"handled SIGTERM":         {`trap "exit 0" TERM; setsid WORK & wait`, send(syscall.SIGTERM), 0},
		"killed command":          {"setsid WORK; echo done", func(_ cli, j job) { syscall.Kill(j.command, syscall.SIGKILL) }, 137},
		"finished command":        {"timeout 60 WORK &", revoke, console.ExitLost},
		"child of a finished one": {"(setsid WORK; echo done) &", revoke, console.ExitLost},
		"killed supervisor":       {"setsid WORK; echo done", toSupervisor(syscall.SIGKILL), console.ExitRunFailed},
		"frozen supervisor":       {"setsid WORK; echo done", toSupervisor(syscall.SIGSTOP), console.ExitLost},
	}, func(t *testing.T, f fault) {
		flags := []string{"--kill-after=300ms"}
		if f.status == console.ExitLost || f.status == console.ExitRunFailed || strings.HasSuffix(t.Name(), "SIGKILL") {
			flags = append(flags, shortTTL(t))
		}
		c, _, _ := onCassandra(t)
		j := c.startWork(f.script, flags...)
		f.apply(c, j)
		c.want(0, "", "run", "--timeout=30s", "job", "--", "true")
		if j.running() {
			t.Error("the work outlived the lock")
		}
		j.wantStatus(t, f.status)
	})
}

func TestDescendantsGetSIGTERMBeforeSIGKILL(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	log := endpointtest.File(t, "")
	j := c.startWork(`setsid sh -c 'trap "echo cleaned >`+log+`; exit" TERM; sleep 60 & echo $IDS $$; wait'; echo done`, "--kill-after=1m", longTTL)
	testutil.Must(t, j.Process.Signal(syscall.SIGTERM))
	j.wantStatus(t, 143)
	if text, _ := os.ReadFile(log); string(text) != "cleaned\n" {
		t.Errorf("the handler wrote %q", text)
	}
}

func TestBackgroundProcessInAnotherGroupKeepsTheLock(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	log := endpointtest.File(t, "")
	c.want(0, "", "run", "job", "--", "sh", "-c", `timeout 60 sh -c "sleep 0.7; echo late" >"$0" 2>&1 & sleep 0.2`, log)
	if text, _ := os.ReadFile(log); string(text) != "late\n" {
		t.Errorf("the background process wrote %q before the run ended", text)
	}
}

func TestDaemonOfAFinishedCommandSurvives(t *testing.T) {
	t.Parallel()
	type ending struct {
		script string
		status int
	}
	together(t, map[string]ending{
		"success":            {"setsid WORK & exit 0", 0},
		"failure":            {"setsid WORK & exit 3", 3},
		"background process": {"setsid WORK & sleep 0.3 &", 0},
		"setsid --fork":      {"exec setsid -f WORK", 0},
	}, func(t *testing.T, e ending) {
		script, status := e.script, e.status
		c, _, _ := onCassandra(t)
		j := c.startWork(script, "--kill-after=0", longTTL)
		testutil.Until(t, patience, "tenure has exited", func() bool { return !running(j.Process.Pid) })
		if j.Wait(); shellStatus(j.ProcessState) != status || !j.running() {
			t.Errorf("%v, want %d; the daemon runs: %v", j.ProcessState, status, j.running())
		}
	})
}

// Without CAP_KILL, root may signal only its own processes.
func TestProcessThatCannotBeStoppedIsNamed(t *testing.T) {
	ttl := shortTTL(t)
	t.Parallel()
	withoutKill := []string{"--bounding-set=-kill", "--inh-caps=-kill"}
	if out, err := exec.Command("setpriv", append(withoutKill, "setpriv", "--reuid=65534", "true")...).CombinedOutput(); err != nil {
		t.Skipf("left out: it needs setpriv and the right to change the user: %v: %s", err, out)
	}
	c, _, _ := onCassandra(t)
	self, err := os.Executable()
	testutil.Must(t, err)
	bin := t.TempDir()
	testutil.Must(t, os.Symlink(self, filepath.Join(bin, "tenure")))
	script := `setsid setpriv --reuid=65534 sh -c 'echo $$; exec sleep 60'; echo done`
	run := exec.CommandContext(t.Context(), "setpriv", slices.Concat(withoutKill, []string{"tenure"}, c.flags, []string{ttl, "run", "--kill-after=0", "job", "--", "sh", "-c", script})...)
	var out transcript
	run.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
	run.Stdout, run.Stderr, run.WaitDelay = &out, &out, 100*time.Millisecond
	testutil.Must(t, run.Start())
	var work int
	testutil.Until(t, patience, "the work runs", func() bool {
		fmt.Sscan(out.String(), &work)
		name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", work))
		return string(name) == "sleep\n"
	})
	defer syscall.Kill(work, syscall.SIGKILL)
	testutil.Must(t, run.Process.Signal(syscall.SIGTERM))
	named := fmt.Sprintf(`process %d ("sleep") cannot be stopped`, work)
	testutil.Until(t, patience, "the work is named", func() bool { return strings.Contains(out.String(), named) })
	c.want(console.ExitNotAcquired, "is held by", "run", "--no-wait", "job", "--", "true")
	c.want(0, "", "revoke", "--yes", "job")
	if run.Wait(); run.ProcessState.ExitCode() != console.ExitLost || strings.Count(out.String(), "cannot be stopped") != 1 {
		t.Errorf("%v:\n%s", run.ProcessState, &out)
	}
}

func TestMaxRuntimeStopsTheCommand(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	c.want(console.ExitTimedOut, "", "run", "--max-runtime=100ms", "job", "--", "sleep", "60")
}

func TestMaxRuntimeStopsTheJobAndFailsItsTick(t *testing.T) {
	testutil.SkipIfShort(t) // The work must start within the time limit.
	onEachBackend(t, func(c cli) {
		flag, _ := daily()
		j := c.startWork(`trap "exit 0" TERM; setsid WORK & wait`, flag, "--max-runtime=1s", "--kill-after=100ms")
		j.wantStatus(c.T, console.ExitTimedOut)
		if row := c.jobStatus("job"); row.State != "failed" || !strings.Contains(row.Error, "exceeded --max-runtime=1s") {
			c.Errorf("the job's status is %+v", row)
		}
		c.want(7, "", "run", "--max-runtime=1m", "job", "--", "sh", "-c", "exit 7")
		c.want(console.ExitUsage, "must not be negative", "run", "--max-runtime=-1s", "job", "--", "true")
	})
}

func TestStopIncludesTheDaemonOfAFinishedCommand(t *testing.T) {
	t.Parallel()
	together(t, map[string]int{"time limit": console.ExitTimedOut, "revocation": console.ExitLost, "frozen supervisor": console.ExitLost, "killed supervisor": console.ExitRunFailed, "SIGTERM": 143, "SIGHUP": 129}, func(t *testing.T, status int) {
		flags := []string{"--kill-after=100ms"}
		switch status {
		case console.ExitTimedOut:
			testutil.SkipIfShort(t) // The work must start within the time limit.
			flags = append(flags, "--max-runtime=2s")
		case console.ExitLost:
			flags = append(flags, shortTTL(t))
		}
		c, _, _ := onCassandra(t)
		j := c.startWork("setsid WORK & sleep 60 &", flags...)
		j.awaitCommandExit(t)
		if strings.Contains(t.Name(), "frozen") {
			testutil.Must(t, syscall.Kill(j.supervisor, syscall.SIGSTOP))
		}
		switch {
		case status == console.ExitLost:
			c.want(0, "", "revoke", "--yes", "job")
		case status == console.ExitRunFailed:
			testutil.Must(t, syscall.Kill(j.supervisor, syscall.SIGKILL))
		case status > 128:
			testutil.Must(t, j.Process.Signal(syscall.Signal(status-128)))
		}
		j.wantStatus(t, status)
	})
}

func TestCommandUnderSetsidIsWaitedFor(t *testing.T) {
	t.Parallel()
	const late = "sleep 0.3; echo late; exit 7"
	together(t, map[string][]string{
		"direct":             {"setsid", "sh", "-c", late},
		"quick":              {"setsid", "sh", "-c", "echo late; exit 7"},
		"twice":              {"setsid", "setsid", "sh", "-c", late},
		"with --wait":        {"setsid", "-w", "sh", "-c", late},
		"executed by bash":   {"bash", "-c", `setsid sh -c "$0"`, late},
		"beside a daemon":    {"bash", "-c", `setsid -f sleep 0.6; setsid sh -c "$0"`, late},
		"background process": {"setsid", "sh", "-c", "timeout 60 sh -c 'sleep 0.5; echo late' & sleep 0.2; exit 7"},
	}, func(t *testing.T, command []string) {
		c, _, _ := onCassandra(t)
		log := endpointtest.File(t, "") // A pipe would be read until its last writer has ended.
		c.want(7, "", append([]string{"run", "job", "--", "sh", "-c", `exec "$@" >"$0" 2>&1`, log}, command...)...)
		if text, _ := os.ReadFile(log); string(text) != "late\n" {
			t.Errorf("the command wrote %q before the run ended", text)
		}
	})
}

// The outer setsid can exit last. A copy of cat stands in for it, and exits when the command has opened a pipe.
func TestCommandUnderTwoSetsidsIsFoundInAnyOrder(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	const script = `cd "$0"; mkfifo pipe; cp "$(command -v cat)" setsid
		setsid setsid sh -c "sleep 0.1; echo >pipe; while kill -0 $$; do sleep 0.05; done; exit 7" 2>/dev/null &
		exec ./setsid pipe`
	c.want(7, "", "run", "job", "--", "sh", "-c", script, t.TempDir())
}

func TestCommandUnderSetsidGetsSignalsAndStops(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	j := c.startWork(`exec setsid sh -c 'trap "exit 9" USR1; sleep 60 & echo $IDS $!; wait'`)
	testutil.Must(t, j.Process.Signal(syscall.SIGUSR1))
	j.wantStatus(t, 9)
	if testing.Short() { // Below, the work must start within the time limit.
		return
	}
	c.startWork("exec setsid WORK", "--max-runtime=1s", "--kill-after=0").wantStatus(t, console.ExitTimedOut)
}

func TestWaitForBackgroundProcessesIsAnnouncedWithoutATerminal(t *testing.T) {
	testutil.SkipIfShort(t) // The announcement is due only 2 s before the process ends.
	t.Parallel()
	c, _, _ := onCassandra(t)
	out := c.want(0, "waiting for the command's background processes, such as process ", "run", "job", "--", "sh", "-c", "sleep 7 &")
	if !strings.Contains(out, `("sleep")`) {
		t.Errorf("the process is not named: %s", out)
	}
}
