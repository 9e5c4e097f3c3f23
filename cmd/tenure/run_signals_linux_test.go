package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// children returns the children of a process, including zombies.
func children(pid int) (pids []int) {
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		stat, _ := os.ReadFile("/proc/" + entry.Name() + "/stat")
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
		if child, err := strconv.Atoi(entry.Name()); err == nil && len(fields) > 1 && fields[1] == strconv.Itoa(pid) {
			pids = append(pids, child)
		}
	}
	return pids
}

// witness returns the witness once it catches signals.
func (j job) witness(t *testing.T) (witness int) {
	testutil.Until(t, patience, "the witness catches SIGALRM, its last trap", func() bool {
		for _, pid := range children(j.supervisor) {
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
			_, mask, _ := strings.Cut(string(status), "SigCgt:")
			var caught uint64
			fmt.Sscanf(mask, "%x", &caught)
			if group, _ := syscall.Getpgid(pid); group != j.command && caught&(1<<(syscall.SIGALRM-1)) != 0 {
				witness = pid
			}
		}
		return witness != 0
	})
	return witness
}

func signalEach(t *testing.T, s syscall.Signal, pids ...int) {
	t.Helper()
	for _, pid := range pids {
		testutil.Must(t, syscall.Kill(pid, s))
	}
}

// signalLog is the file in which a script records its signals.
type signalLog struct {
	*testing.T
	path string
	want string
}

func newSignalLog(t *testing.T) *signalLog { return &signalLog{T: t, path: endpointtest.File(t, "")} }

// recorder returns a script that records its signals until the log is removed. It writes "0" when its traps are set.
func (l *signalLog) recorder() string {
	return fmt.Sprintf(`ulimit -c 0; for s in 1 2 3 10 12 14 15; do trap "echo $s >>%s" $s; done; echo 0 >>%[1]s; while [ -e %[1]s ]; do sleep 0.02; done`, l.path)
}

// expect waits for the next entry, and fails if there is another one.
func (l *signalLog) expect(s syscall.Signal) {
	l.Helper()
	l.want += fmt.Sprintf("%d\n", s)
	var got []byte
	testutil.Until(l.T, patience, fmt.Sprintf("the script has recorded %q", l.want), func() bool {
		got, _ = os.ReadFile(l.path)
		return len(got) >= len(l.want)
	})
	if string(got) != l.want {
		l.Fatalf("the script recorded %q, want %q", got, l.want)
	}
}

// expectNoRepeat sends a last signal, which follows any that tenure still holds.
func (l *signalLog) expectNoRepeat(j job) {
	l.Helper()
	signalEach(l.T, syscall.SIGALRM, j.Process.Pid)
	l.expect(syscall.SIGALRM)
}

func (l *signalLog) endScript() { testutil.Must(l.T, os.Remove(l.path)) }

func startRecorder(t *testing.T) (job, *signalLog) {
	c, _, _ := onCassandra(t)
	log := newSignalLog(t)
	j := c.startScript("true & "+printIDs+"; "+log.recorder(), longTTL)
	log.expect(0)
	return j, log
}

func TestCommandUnderNohupIgnoresAHangup(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	self, err := os.Executable()
	testutil.Must(t, err)
	folder := t.TempDir()
	testutil.Must(t, os.Symlink(self, filepath.Join(folder, "tenure")))

	args := slices.Concat([]string{"tenure"}, c.flags, []string{longTTL, "run", "job", "--", "sh", "-c", "kill -HUP $$; echo survived"})
	run := exec.CommandContext(t.Context(), "nohup", args...)
	run.Env = append(os.Environ(), "PATH="+folder+":"+os.Getenv("PATH"))
	run.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	out, err := run.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "survived") {
		t.Errorf("the run ended with %v and printed %q, want success and \"survived\"", err, out)
	}
}

func TestRunDoesNotRepeatABroadcast(t *testing.T) {
	testutil.SkipIfShort(t) // The witness must report within the supervisor's broadcastWindow.
	t.Parallel()
	j, log := startRecorder(t)
	witness := j.witness(t)
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2} {
		signalEach(t, s, j.command) // The command handles it first, so that the kernel cannot merge a repeat with it.
		log.expect(s)
		signalEach(t, s, witness, j.supervisor, j.Process.Pid)
	}
	log.expectNoRepeat(j)

	signalEach(t, syscall.SIGTERM, j.Process.Pid, j.supervisor, witness, j.command) // the order of systemd
	log.expect(syscall.SIGTERM)
	log.expectNoRepeat(j)
	log.endScript()
	j.wantStatus(t, 0)
}

func TestRunForwardsEverySignalThatIsNoBroadcast(t *testing.T) {
	testutil.SkipIfShort(t) // The witness must report within the supervisor's broadcastWindow.
	t.Parallel()
	j, log := startRecorder(t)
	witness := j.witness(t)
	signalEach(t, syscall.SIGTERM, witness, j.supervisor, j.Process.Pid, j.command)
	log.expect(syscall.SIGTERM)
	log.expectNoRepeat(j)
	for _, pids := range [][]int{
		{j.Process.Pid},
		{j.Process.Pid},
		{j.supervisor, j.Process.Pid}, // as from killall, which selects by the executable
	} {
		signalEach(t, syscall.SIGTERM, pids...)
		log.expect(syscall.SIGTERM)
	}
	signalEach(t, syscall.SIGKILL, witness)
	signalEach(t, syscall.SIGTERM, j.Process.Pid)
	log.expect(syscall.SIGTERM)
	log.expectNoRepeat(j)
	log.endScript()
	j.wantStatus(t, 0)
}

// The wrapper is the command, as in sh -c 'setup; program'. The broadcast ends it while the program is cleaning up.
func TestRunDoesNotRepeatABroadcastAfterAWrapperEnds(t *testing.T) {
	testutil.SkipIfShort(t) // The witness must report within the supervisor's broadcastWindow.
	t.Parallel()
	for trap, status := range map[string]int{"true": 143, `trap "exit 0" TERM`: 0} {
		c, _, _ := onCassandra(t)
		log := newSignalLog(t)
		j := c.startScript(fmt.Sprintf("%s; (%s) & %s; wait", trap, log.recorder(), printIDs), "--kill-after=1m", longTTL)
		log.expect(0)
		signalEach(t, syscall.SIGTERM, j.witness(t), j.Process.Pid, j.supervisor, j.grandchild, j.command)
		log.expect(syscall.SIGTERM)
		j.awaitCommandExit(t)
		log.expectNoRepeat(j)
		log.expectNoRepeat(j)
		log.endScript()
		j.wantStatus(t, status)
	}
}

// In a pipeline, the signal can end the command's input before tenure forwards it.
func TestRunIsInterruptedIfTheCommandEndsBeforeTheSignalIsForwarded(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	testutil.Until(t, patience, "a command has finished in time, and its run is interrupted", func() bool {
		unfinished := endpointtest.File(t, "")
		j := c.startScript("true & "+printIDs+"; read -r _ _ _ tenure _ </proc/$PPID/stat; kill $tenure; sleep 0.05; rm "+unfinished, longTTL)
		j.Wait()
		_, err := os.Stat(unfinished)
		return err != nil && shellStatus(j.ProcessState) == 143
	})
}

func TestRunEndsWhileSignalsKeepArriving(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	j := c.startJob(`trap "exit 0" TERM`, longTTL)
	witness := j.witness(t)
	testutil.Until(t, patience, "tenure has exited", func() bool {
		time.Sleep(20 * time.Millisecond)
		signalEach(t, syscall.SIGTERM, j.Process.Pid)
		return !running(j.Process.Pid)
	})
	j.Wait()
	if syscall.Kill(witness, 0) == nil {
		t.Error("the witness has outlived the run")
	}
}
