package main

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// job is a run in a process of its own, whose command has started a grandchild.
type job struct {
	*exec.Cmd
	supervisor, command, grandchild int
}

const printIDs = "echo $PPID $$ $!"

// longTTL outlasts a stall of the machine. It suits every test that waits for no renewal and no expiry.
const longTTL = "--ttl=5m"

// shortTTL returns the flag for a test that waits for an expiry or for several renewals. A stall of the machine ends such a lease, so
// it also keeps the test out of go test -short.
func shortTTL(t *testing.T) string {
	t.Helper()
	testutil.SkipIfShort(t)
	return "--ttl=7s"
}

func (c cli) startJob(trap string, flags ...string) job {
	return c.startScript(trap+"; sleep 60 & "+printIDs+"; wait", flags...)
}

// startScript runs a script that starts a background process and then runs printIDs.
func (c cli) startScript(script string, flags ...string) job {
	out, j := new(transcript), job{Cmd: exec.CommandContext(c.Context(), "/proc/self/exe")}
	j.Args = slices.Concat([]string{"tenure"}, c.flags, []string{"run"}, flags, []string{"job", "--", "sh", "-c", script})
	j.Stdout, j.WaitDelay = out, time.Second
	j.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // The terminal of go test would change how signals are forwarded.
	testutil.Must(c.T, j.Start())
	c.Cleanup(func() { j.Wait() })
	testutil.Until(c.T, patience, "the command runs", func() bool {
		n, _ := fmt.Sscan(out.String(), &j.supervisor, &j.command, &j.grandchild)
		return n == 3
	})
	return j
}

func (j job) running() bool { return running(j.grandchild) }

func running(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && !strings.Contains(string(stat), ") Z")
}

func TestRun(t *testing.T) {
	t.Parallel()
	cassandra, _, _ := onCassandra(t)
	kafka, _ := onKafka(t)
	cassandra.want(0, "16 job", "run", "job", "--", "sh", "-c", "echo ${#TENURE_TOKEN} $TENURE_RESOURCE")
	cassandra.want(127, "not found", "run", "job", "--", "no-such-command")
	cassandra.want(126, "permission denied", "run", "job", "--", endpointtest.File(t, ""))
	for _, c := range []cli{cassandra, kafka} {
		j := c.startJob(`trap "exit 9" INT TERM`)
		c.want(0, "job", "list")
		c.want(console.ExitNotAcquired, "is held by", "run", "--no-wait", "job", "--", "true")
		c.wantTimeout(console.ExitNotAcquired, "held by", "run", "job", "--", "true")
		c.want(7, "late", "run", "--no-wait", "other", "--", "sh", "-c", "(sleep 0.2; echo late) & exit 7")
		testutil.Must(t, j.Process.Signal(syscall.SIGTERM))
		if j.Wait(); j.ProcessState.ExitCode() != 9 || j.running() {
			t.Errorf("after SIGTERM: %v, running: %v", j.ProcessState, j.running())
		}
		c.want(0, "(vacant)", "holder", "job")
	}
}

func TestRunStopsTheGroupBeforeTheLockEnds(t *testing.T) {
	ttl := shortTTL(t)
	t.Parallel()
	type scenario struct {
		cli
		job
	}
	pending := map[string]scenario{}
	for _, fault := range []string{"killed", "frozen", "cut off", "supervisor killed", "supervisor frozen and cut off"} {
		c, fake, _ := onCassandra(t)
		j := c.startJob(`trap "" TERM`, ttl)
		pid := j.Process.Pid
		if strings.Contains(fault, "supervisor") {
			pid = j.supervisor
			time.Sleep(200 * time.Millisecond) // It reports the group just after the command starts.
		}
		if strings.Contains(fault, "killed") {
			testutil.Must(t, syscall.Kill(pid, syscall.SIGKILL))
		}
		if strings.Contains(fault, "frozen") {
			testutil.Must(t, syscall.Kill(pid, syscall.SIGSTOP))
		}
		if strings.Contains(fault, "cut off") {
			fake.Inject(cqlfake.Fault{Times: -1, Answer: cqlfake.NoAnswer, If: cqlfake.Request.Conditional})
		}
		pending[fault] = scenario{c, j}
	}
	testutil.Until(t, patience, "every lock has ended", func() bool {
		time.Sleep(200 * time.Millisecond)
		for fault, s := range pending {
			if strings.Contains(s.want(0, "", "holder", "job"), "(vacant)") {
				if delete(pending, fault); s.running() {
					t.Errorf("%s: the command outlived the lock", fault)
				}
			}
		}
		return len(pending) == 0
	})
}
