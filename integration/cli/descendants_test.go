//go:build linux

package cli

import (
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// writer ignores the signals that ask it to stop, and appends to the file $1 for at least two minutes.
const writer = `trap "" TERM HUP; echo started; for i in $(seq 2400); do echo old >>"$1"; sleep 0.05; done`

// launchers run the script $0 with the argument $1, in the ways that scripts use to detach work.
var launchers = map[string]string{
	"timeout":     `timeout 120 sh "$0" "$1"; echo done`,
	"setsid":      `setsid sh "$0" "$1"; echo done`,
	"nohup":       `nohup sh "$0" "$1" & wait`,
	"job-control": `set -m; sh "$0" "$1" & wait`,
	"python":      `exec python3 -c 'import subprocess, sys; subprocess.run(["sh"] + sys.argv[1:], start_new_session=True)' "$0" "$1"`,
}

func TestNoWriteFollowsTheNextHoldersFirst(t *testing.T) {
	f := fullFixture(t)
	inParallel(t, func(t *testing.T, backend string) {
		for _, fault := range []string{"SIGTERM", "SIGKILL", "revocation", "cut"} {
			var all sync.WaitGroup
			for launcher := range launchers {
				all.Go(func() {
					t.Run(launcher+"/"+fault, func(t *testing.T) { testDetachedWork(t, f, backend, launcher, fault) })
				})
			}
			all.Wait()
		}
	})
}

func testDetachedWork(t *testing.T, f *fixture, backend, launcher, fault string) {
	name := launcher + "-" + fault
	log := file(t, "")
	tenure := f.commands[backend].with("--ttl=7s")
	link := newRelay(t, backend, f.hosts[backend])
	holder := tenure.start(t, "--"+backend, link.hosts, "run", "--kill-after=2s", name, "--", "bash", "-c", launchers[launcher], file(t, writer), log)
	holder.await("started")
	next := tenure.start(t, "run", name, "--", "sh", "-c", `echo new >>"$0"; sleep 1`, log)
	status := 124
	switch fault {
	case "SIGTERM":
		testutil.Must(t, holder.Process.Signal(syscall.SIGTERM))
		status = 143
	case "SIGKILL":
		testutil.Must(t, holder.Process.Kill())
		status = 137
	case "revocation":
		tenure.start(t, "revoke", "--yes", name).want(0, "")
	case "cut":
		link.cut.Store(true)
	}
	next.want(0, "")
	holder.want(status, "")
	writes, err := os.ReadFile(log)
	testutil.Must(t, err)
	if before, after, found := strings.Cut(string(writes), "new\n"); !found || before == "" || after != "" {
		t.Errorf("%d writes precede the next holder's first (found: %v), and %d follow it", strings.Count(before, "\n"), found, strings.Count(after, "\n"))
	}
}
