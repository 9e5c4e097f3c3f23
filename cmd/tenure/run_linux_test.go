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
)

// job is a run in a process of its own, whose command has started a grandchild.
type job struct {
	*exec.Cmd
	supervisor, grandchild int
}

func (c cli) startJob(trap string) job {
	out, j := new(transcript), job{Cmd: exec.CommandContext(c.Context(), "/proc/self/exe")}
	j.Args = slices.Concat([]string{"tenure"}, c.flags, []string{"--ttl=7s", "run", "job", "--", "sh", "-c", trap + `; sleep 60 & echo $PPID $!; wait`})
	j.Stdout, j.WaitDelay = out, time.Second
	must(c.T, j.Start())
	c.Cleanup(func() { j.Wait() })
	until(c.T, "the command runs", func() bool {
		n, _ := fmt.Sscan(out.String(), &j.supervisor, &j.grandchild)
		return n == 2
	})
	return j
}

func (j job) running() bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", j.grandchild))
	return err == nil && !strings.Contains(string(stat), ") Z")
}

func TestRun(t *testing.T) {
	t.Parallel()
	cassandra, _, _ := onCassandra(t)
	kafka, _ := onKafka(t)
	cassandra.want(0, "1 job", "run", "job", "--", "sh", "-c", "echo $TENURE_TOKEN $TENURE_RESOURCE")
	cassandra.want(127, "not found", "run", "job", "--", "no-such-command")
	cassandra.want(126, "permission denied", "run", "job", "--", file(t, ""))
	for _, c := range []cli{cassandra, kafka} {
		j := c.startJob(`trap "exit 9" INT TERM`)
		c.want(0, "job", "list")
		c.want(exitNotAcquired, "is held by", "run", "--no-wait", "job", "--", "true")
		c.want(exitNotAcquired, "held by", "run", "--timeout=4s", "job", "--", "true")
		c.want(7, "", "run", "--no-wait", "other", "--", "sh", "-c", "sleep 600 & exit 7")
		must(t, j.Process.Signal(syscall.SIGTERM))
		if j.Wait(); j.ProcessState.ExitCode() != 9 || j.running() {
			t.Errorf("after SIGTERM: %v, running: %v", j.ProcessState, j.running())
		}
		c.want(0, "(vacant)", "holder", "job")
	}
}

func TestRunStopsTheGroupBeforeTheLockEnds(t *testing.T) {
	t.Parallel()
	type scenario struct {
		cli
		job
	}
	pending := map[string]scenario{}
	for _, fault := range []string{"killed", "frozen", "cut off", "supervisor killed", "supervisor frozen and cut off"} {
		c, fake, _ := onCassandra(t)
		j := c.startJob(`trap "" TERM`)
		pid := j.Process.Pid
		if strings.Contains(fault, "supervisor") {
			pid = j.supervisor
			time.Sleep(200 * time.Millisecond) // It reports the group just after the command starts.
		}
		if strings.Contains(fault, "killed") {
			must(t, syscall.Kill(pid, syscall.SIGKILL))
		}
		if strings.Contains(fault, "frozen") {
			must(t, syscall.Kill(pid, syscall.SIGSTOP))
		}
		if strings.Contains(fault, "cut off") {
			fake.Inject(cqlfake.Fault{Times: -1, Answer: cqlfake.NoAnswer, If: cqlfake.Request.Conditional})
		}
		pending[fault] = scenario{c, j}
	}
	until(t, "every lock has ended", func() bool {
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
