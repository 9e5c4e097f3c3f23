package main

import (
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// container is a run that is process 1 of a new PID namespace.
type container struct {
	*exec.Cmd
	out transcript
}

func (c cli) startContainer(script string) *container {
	if out, err := exec.Command("unshare", "--pid", "--fork", "nsenter", "--version").CombinedOutput(); err != nil {
		c.Skipf("left out: it needs nsenter and the right to create a PID namespace: %v: %s", err, out)
	}
	box := &container{Cmd: exec.CommandContext(c.Context(), "/proc/self/exe")}
	box.Args = slices.Concat([]string{"tenure"}, c.flags, []string{"run", "job", "--", "sh", "-c", script})
	box.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Setsid: true}
	box.Stdout, box.Stderr, box.WaitDelay = &box.out, &box.out, time.Second
	testutil.Must(c.T, box.Start())
	c.Cleanup(func() { box.Wait() })
	return box
}

func (box *container) await(t *testing.T, text string) {
	t.Helper()
	testutil.Until(t, patience, "the output has "+text, func() bool { return strings.Contains(box.out.String(), text) })
}

// wantOrphansReaped enters the namespace as an exec probe does, and leaves processes behind.
func (box *container) wantOrphansReaped(t *testing.T) {
	t.Helper()
	const orphans = 20
	own := len(children(box.Process.Pid))
	gate, open, err := os.Pipe()
	testutil.Must(t, err)
	defer gate.Close()
	probe := exec.Command("nsenter", "--pid", "--target", strconv.Itoa(box.Process.Pid), "sh", "-c", strings.Repeat("cat <&3 & ", orphans))
	probe.ExtraFiles = []*os.File{gate}
	testutil.Must(t, probe.Run())
	if adopted := len(children(box.Process.Pid)) - own; adopted != orphans {
		t.Fatalf("process 1 has adopted %d processes, want %d", adopted, orphans)
	}
	open.Close()
	testutil.Until(t, patience, "the orphans are reaped", func() bool { return len(children(box.Process.Pid)) == own })
}

// tenure run must report a missing /proc before it connects and waits for the lock. The test therefore gives it no server.
func TestRunWithoutProcNamesTheRemedy(t *testing.T) {
	t.Parallel()
	const hideProc = "mount -t tmpfs none /proc"
	if out, err := exec.Command("unshare", "--mount", "bash", "-c", hideProc).CombinedOutput(); err != nil {
		t.Skipf("left out: it needs bash and the right to create a mount namespace: %v: %s", err, out)
	}
	self, err := os.Executable()
	testutil.Must(t, err)
	script := hideProc + ` && exec -a tenure "$0" run job -- true`
	out, err := exec.CommandContext(t.Context(), "unshare", "--mount", "bash", "-c", script, self).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "mount -t proc proc /proc") {
		t.Errorf("got %v: %s", err, out)
	}
}

func TestProcessOneReapsOrphans(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	const script = `trap "exit 7" TERM; echo started; sleep 60 & wait`
	leader := c.startContainer(script)
	leader.await(t, "started")
	standby := c.startContainer(script)
	testutil.Until(t, patience, "the standby waits", func() bool { return len(c.queue("job").Waiters) == 1 })
	leader.wantOrphansReaped(t)
	standby.wantOrphansReaped(t)

	signalEach(t, syscall.SIGTERM, leader.Process.Pid)
	if leader.Wait(); leader.ProcessState.ExitCode() != 7 {
		t.Errorf("the leader: %v, want the command's status 7:\n%s", leader.ProcessState, &leader.out)
	}
	standby.await(t, "started")
	signalEach(t, syscall.SIGKILL, children(standby.Process.Pid)...)
	standby.await(t, "the supervisor ended (signal: killed)") // The status was not taken from Run.
}
