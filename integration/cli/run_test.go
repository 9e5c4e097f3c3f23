//go:build linux

package cli

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// stubborn ignores SIGTERM and starts a grandchild. Both hold a file lock, so the next job detects any survivor.
const stubborn = `trap "" TERM; exec 9>"$0"; flock -n 9 || echo OVERLAP; sleep 300 & echo "token $TENURE_TOKEN"; wait`

func TestRunHandsOver(t *testing.T) {
	f := sharedFixture(t) // Creating its schema is slow, so the subtests share it.
	testRounds(t, f, []string{"cut"})
	t.Run("forced revocation", func(t *testing.T) { testForcedRevocation(t, f) })
	t.Run("detached work", func(t *testing.T) {
		t.Parallel()
		inParallel(t, func(t *testing.T, backend string) { testDetachedWork(t, f, backend, "timeout", "SIGTERM") })
	})
	t.Run("once per tick", func(t *testing.T) { testOncePer(t, f) })
	t.Run("converted group", func(t *testing.T) { testConvertedGroup(t, f) })
}

func TestRunTwentyRounds(t *testing.T) {
	testRounds(t, fullFixture(t), append(slices.Repeat([]string{"cut", "kill"}, 10), "freeze", "revoke"))
}

func testForcedRevocation(t *testing.T, f *fixture) {
	t.Parallel()
	tenure := f.commands["cassandra"]
	job := tenure.start(t, "run", "forced", "--", "sh", "-c", "sleep 300 & echo started")
	job.await("started")
	testutil.Must(t, job.Process.Signal(syscall.SIGSTOP)) // The job keeps running, because tenure cannot learn of the revocation.
	const revoked = "(revoked; may run until 2"
	tenure.start(t, "revoke", "--force", "--yes", "forced").want(0, revoked)
	tenure.start(t, "holder", "forced").want(0, revoked)
	tenure.start(t, "list").want(0, revoked)
	tenure.start(t, "run", "--no-wait", "forced", "--", "true").want(75, revoked)
	testutil.Must(t, job.Process.Signal(syscall.SIGCONT))
	job.want(124, "the lock was lost")
}

func testRounds(t *testing.T, f *fixture, faults []string) {
	inParallel(t, func(t *testing.T, backend string) {
		lock, tenure := file(t, ""), f.commands[backend].with("--ttl=7s")
		contend := func() (*process, *relay) {
			r := newRelay(t, backend, f.hosts[backend])
			return tenure.start(t, "--"+backend, r.hosts, "run", "--kill-after=1m", "job", "--", "sh", "-c", stubborn, lock), r
		}
		var last int64
		started := func(p *process) {
			p.await("token ")
			var token int64
			out := p.output()
			if fmt.Sscanf(out[strings.Index(out, "token "):], "token %d", &token); token <= last || strings.Contains(out, "OVERLAP") {
				t.Fatalf("after token %d: %s", last, out)
			}
			last = token
		}
		holder, link := contend()
		started(holder)
		tenure.start(t, "run", "--no-wait", "job", "--", "true").want(75, "is held by")
		tenure.start(t, "run", "--no-wait", "unrelated", "--", "sh", "-c", "exit 7").want(7, "")
		for _, fault := range faults {
			next, nextLink := contend()
			switch fault {
			case "cut":
				link.cut.Store(true)
			case "kill":
				testutil.Must(t, holder.Process.Kill())
			case "freeze":
				testutil.Must(t, holder.Process.Signal(syscall.SIGSTOP))
			case "revoke":
				tenure.start(t, "revoke", "--yes", "job").want(0, "no other resource")
			}
			started(next)
			if fault != "kill" {
				testutil.Must(t, holder.Process.Signal(syscall.SIGCONT))
				defer holder.want(124, "the lock was lost")
			}
			holder, link = next, nextLink
		}
		testutil.Must(t, holder.Process.Signal(syscall.SIGUSR1))
		holder.want(128+int(syscall.SIGUSR1), "")
		if err := exec.Command("flock", "-n", lock, "true").Run(); err != nil {
			t.Error("a process outlived the last run:", err)
		}
	})
}
