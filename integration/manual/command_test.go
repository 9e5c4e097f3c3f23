package manual

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// runUnderLock starts tenure run with a shell script, and returns the token that the script gets. The TTL exceeds patience, so no
// later run can pass by waiting for it.
func runUnderLock(t *testing.T, b backend, arguments []string, script string) (*child.Process, int64) {
	t.Helper()
	run := []string{"run", "--timeout", patience.String(), "--ttl", (3 * patience).String()}
	command := []string{"--", "sh", "-c", "echo $TENURE_TOKEN; " + script}
	cmd := exec.Command(child.WorkTree.Tenure(t), slices.Concat(b.flags(), run, arguments, command)...)
	var output child.Log
	cmd.Stdout = &output
	cmd.Stderr = t.Output()
	process := child.Run(t, "tenure run", cmd, nil)
	testutil.Until(t, patience, "the script has started", func() bool { return process.Ended() || output.String() != "" })
	token, err := strconv.ParseInt(strings.TrimSpace(output.String()), 10, 64)
	testutil.Must(t, err)
	return process, token
}

// docs/guides/other-languages.md
func TestCommandGivesEachRunAHigherToken(t *testing.T) {
	t.Parallel()
	onBoth(t, lasting, func(t *testing.T, b backend) {
		arguments := []string{unique("ledger")}
		var last int64
		for range 2 {
			process, token := runUnderLock(t, b, arguments, "exit 7")
			if status := process.AwaitExit().ExitCode(); status != 7 || token <= last {
				t.Errorf("the run has status %d and token %d; want the script's status, and a token above %d", status, token, last)
			}
			last = token
		}
	})
}

// docs/operations/deploy.md
func TestSessionFileEndsTheSessionOfACrashedRun(t *testing.T) {
	t.Parallel()
	onBoth(t, lasting, func(t *testing.T, b backend) {
		arguments := []string{"--session-file", filepath.Join(t.TempDir(), "session"), unique("ledger")}
		crashed, first := runUnderLock(t, b, arguments, "sleep 600")
		crashed.Kill()
		if crashed.AwaitExit().Exited() {
			t.Fatal("the first run has ended before it was killed")
		}
		successor, second := runUnderLock(t, b, arguments, "true")
		if status := successor.AwaitExit().ExitCode(); status != 0 || second <= first {
			t.Errorf("the successor has status %d and token %d; want 0, and a token above %d", status, second, first)
		}
	})
}
