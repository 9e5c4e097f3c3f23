//go:build linux

package cli

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

var services = []service{
	{"cassandra", "lock"}, {"cassandra", "shards"}, {"cassandra", "job"},
	{"kafka", "lock"}, {"kafka", "slot"}, {"kafka", "shards"}, {"kafka", "job"}, {"kafka", "worker"}, {"kafka", "sink"},
}

const (
	// longTTL keeps the sessions from expiring during a test, even on a loaded machine. BenchmarkFailover uses the default.
	longTTL = 3 * time.Minute
	// quiet is how long a test watches for a takeover that must not happen. A wrong one takes less than a second.
	quiet = 2 * time.Second
)

// TestSessionFile has the cases of the usual size, and TestSessionFileOfEveryService has the rest.
func TestSessionFile(t *testing.T) {
	f := sharedFixture(t)
	for _, s := range []service{{"cassandra", "shards"}, {"kafka", "worker"}} {
		t.Run(s.String(), func(t *testing.T) { testFailover(t, f, s, true) })
	}
	for _, backend := range backends {
		t.Run("run on "+backend, func(t *testing.T) { testLivingCommand(t, f, backend) })
	}
}

func TestSessionFileOfEveryService(t *testing.T) {
	f := fullFixture(t)
	f.createLedger(t)
	for _, group := range [][]service{services[:3], services[3:6], services[6:]} {
		t.Run("group", func(t *testing.T) { // It limits the number of processes.
			for _, s := range group {
				t.Run(s.String()+" with the command", func(t *testing.T) { testFailover(t, f, s, true) })
				t.Run(s.String()+" with a restart", func(t *testing.T) { testFailover(t, f, s, false) })
			}
		})
	}
}

func testFailover(t *testing.T, f *fixture, s service, withCommand bool) {
	t.Parallel()
	l := newFleet(t, f, s, longTTL)
	l.start("a", "b")
	victim := l.awaitSettled()
	child.WorkTree.Tenure(t) // Its build must not count.
	c := l.kill(victim)
	if withCommand {
		l.endSession(victim).want(0, "ended the session of "+victim+"#")
		l.endSession(victim).want(0, "had already ended")
	} else {
		l.start(victim)
	}
	took := l.awaitTakeover(c)
	t.Log("the takeover took", took)
	if took > longTTL/4 {
		t.Errorf("the takeover took %v", took)
	}
	if !withCommand && s.resources() > 1 {
		l.awaitWarning(victim, "crashed soon after its start") // The crash counts for probation.
	}
}

func TestSessionsWithoutProofAreNotEnded(t *testing.T) {
	f := fullFixture(t)
	inParallel(t, func(t *testing.T, backend string) {
		lock := service{backend, "lock"}
		t.Run("alive", func(t *testing.T) { testLivingHolder(t, newFleet(t, f, lock, longTTL)) })
		for reason, damage := range map[string]func([]byte) []byte{
			"truncated":    func(data []byte) []byte { return data[:len(data)-2] },
			"another boot": fromAnotherBoot,
		} {
			t.Run(reason, func(t *testing.T) { testDamagedFile(t, newFleet(t, f, lock, longTTL), reason, damage) })
		}
	})
}

func fromAnotherBoot(data []byte) []byte {
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	fields := bytes.SplitN(bytes.TrimSpace(data), []byte(" "), 4)
	body := bytes.Replace(fields[3], bytes.TrimSpace(boot), []byte("00000000-0000-4000-8000-000000000000"), 1)
	return fmt.Appendf(nil, "%s %s %08x %s\n", fields[0], fields[1], crc32.ChecksumIEEE(body), body)
}

func (l *fleet) wantNoWork(since time.Time) {
	l.t.Helper()
	time.Sleep(quiet)
	if work := l.work(since); len(work) > 0 {
		l.t.Errorf("without proof of an exit, %v after the start of the test: %+v", work[0].At.Sub(since), work)
	}
}

// testLivingHolder freezes the holder, and then tries its file and a copy.
func testLivingHolder(t *testing.T, l *fleet) {
	t.Parallel()
	l.start("a", "b")
	holder := l.awaitSettled()
	testutil.Must(t, os.WriteFile(l.fileOf("copy"), []byte(readFile(t, l.fileOf(holder))), 0o600))
	l.endSession("copy").want(1, "a copy of another file")
	waiting := l.endSession(holder)

	frozen := time.Now()
	l.replicas[holder].Freeze()
	l.startWith("twin", l.fileOf(holder))
	l.start("copy")
	l.awaitWarning("twin", "must not be in use by another live process")
	l.awaitWarning("copy", "a copy of another file")
	l.replicas[holder].Thaw()
	l.wantNoWork(frozen)
	if out := waiting.output(); out != "" {
		t.Errorf("the command did not wait: %s", out)
	}

	l.replicas[holder].Leave()
	waiting.want(0, "")
	if out := waiting.output(); out != "" {
		t.Errorf("a clean exit left a session in the file: %s", out)
	}
}

func testDamagedFile(t *testing.T, l *fleet, reason string, damage func([]byte) []byte) {
	t.Parallel()
	l.start("a", "b")
	holder := l.awaitSettled()
	c := l.kill(holder)
	path := l.fileOf(holder)
	testutil.Must(t, os.WriteFile(path, damage([]byte(readFile(t, path))), 0o600)) // The inode stays.
	l.endSession(holder).want(1, reason)
	l.start(holder)
	l.awaitStarted(c.at, holder)
	l.wantNoWork(c.at)
	if warnings := l.warnings(holder, reason); len(warnings) != 1 {
		t.Errorf("want one warning: %v", warnings)
	}
}

// lingering is a shell script for tenure run. It starts a background process that ignores SIGTERM, and prints the ids of tenure's
// supervisor and of that process.
const lingering = `trap "" TERM; sleep 300 >/dev/null 2>&1 & echo "started $PPID $! "; wait`

// testLivingCommand kills tenure, and then also its supervisor, while the command's grandchild lives on.
func testLivingCommand(t *testing.T, f *fixture, backend string) {
	t.Parallel()
	folder := t.TempDir()
	tenure := f.commands[backend]
	run := func(file string, flags ...string) *process {
		args := []string{"--session-file", filepath.Join(folder, file), "--ttl", longTTL.String(), "--kill-after=1m", "proven", "--", "sh", "-c", lingering}
		return tenure.with("run").with(flags...).start(t, args...)
	}
	sidecar := tenure.start(t, "end-session", "--follow", filepath.Join(folder, "a"))
	holder := run("a")
	holder.await("started ")
	standby := run("b", "--listen=127.0.0.1:0")
	testutil.Until(t, patience, "the standby has started", func() bool { return get(standby.address(), "/readyz") == "ready\n" })
	pids := pidsOf(t, holder)
	defer signalEach(syscall.SIGKILL, pids[1:])

	testutil.Must(t, holder.Process.Kill())
	run("a", "--timeout=3s").want(75, "the session file is still in use by") // It waits for the command that is stopping.
	testutil.Must(t, syscall.Kill(pids[0], syscall.SIGKILL))
	time.Sleep(quiet)
	if strings.Contains(standby.output(), "started ") || sidecar.output() != "" {
		t.Fatalf("the session was ended while the command lived: %s%s", sidecar.output(), standby.output())
	}

	testutil.Must(t, syscall.Kill(pids[1], syscall.SIGKILL))
	sidecar.await("the session of ")
	standby.await("started ")
	signalEach(syscall.SIGKILL, pidsOf(t, standby)[1:])
	standby.want(0, "")
	testutil.Must(t, sidecar.Process.Signal(syscall.SIGTERM))
	sidecar.want(0, "")
}

// pidsOf returns the supervisor and the grandchild of a run of lingering.
func pidsOf(t *testing.T, p *process) (pids []int) {
	_, line, _ := strings.Cut(p.output(), "started ")
	for _, field := range strings.Fields(line)[:2] {
		pid, err := strconv.Atoi(field)
		testutil.Must(t, err)
		pids = append(pids, pid)
	}
	return pids
}

// The permissions are those in the row "End a crashed process's session" of docs/operations/security.md.
func TestPermissionsToEndASession(t *testing.T) {
	root := securedFixture(t)
	root.createRestrictedUser(t)
	for _, c := range []struct {
		backend     string
		sidecar     *fixture
		permissions []permission
	}{
		{"cassandra", root.as(t, user, "admin"), []permission{
			{"SELECT", "tenure_meta"}, {"SELECT", "tenure_session"}, {"MODIFY", "tenure_session"}, {"SELECT", "tenure_hints"}, {"MODIFY", "tenure_hints"},
		}},
		{"kafka", root.as(t, "cassandra", user), []permission{{"Read", "group app-run-*"}, {"Write", "topic app-run-*"}}},
	} {
		t.Run(c.backend, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "session")
			holder := root.commands[c.backend].start(t, "run", "--ttl", longTTL.String(), "--session-file", path, "crashed", "--", "sh", "-c", "echo started; exec sleep 60")
			holder.await("started")
			testutil.Must(t, holder.Process.Kill())
			c.sidecar.commands[c.backend].start(t, "end-session", path).want(1, map[string]string{"cassandra": "permission", "kafka": "grant the ACL Read on group"}[c.backend])
			for _, p := range c.permissions {
				root.permit(t, c.backend, p, true)
				defer root.permit(t, c.backend, p, false)
			}
			c.sidecar.commands[c.backend].start(t, "end-session", path).want(0, "ended the session of")
		})
	}
}
