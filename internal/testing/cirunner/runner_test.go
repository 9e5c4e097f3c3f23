//go:build linux

// Package cirunner_test tests the step runner of .ci/run, with steps that only log their names.
package cirunner_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// script replaces .ci/run. A part fails, skips, skips a test, stops the runner, removes a file or uses up a minute if a variable names the part.
const script = `set -uo pipefail
cache=$PWD/.git/cache
first=(unit)
lanes=(suite)
background=()
all=(unit suite old)
declare -A pieces=([suite]="a b" [old]="x y")
work() {
  echo "$1" >>.git/ran
  echo "ran $1 with [$race] at size $TENURE_SIZE"
  [ "$1" != "${STOP:-}" ] || kill -TERM $$
  [ "$1" != "${EDIT:-}" ] || rm fix.txt
  [ "$1" != "${SKIP:-}" ] || skip "for the test"
  [ "$1" != "${MISS:-}" ] || { echo '{"Action":"skip","Package":"project","Test":"TestMissing"}' >>"$logs/$step.json"; return 1; }
  [ "$1" != "${FAIL:-}" ]
}
step_unit() { work unit; }
step_suite() { for piece; do work "suite:$piece" || return; done; }
step_old() { for piece; do work "old:$piece" || return; done; }
source .ci/steps.sh
source .ci/records.sh
source .ci/changed.sh
with_clusters() { "$@"; }
changed_pieces() { :; }
eval "real_$(declare -f record_part)"
record_part() {
  real_record_part "$1" || return
  [ "$1" != "${SLOW:-}" ] || SECONDS=$((SECONDS + 60))
}
main "$@"
`

// project is a repository with the runner and one commit.
type project struct {
	t   *testing.T
	dir string
}

func newProject(t *testing.T) project {
	testutil.SkipIfShort(t)
	t.Parallel()
	p := project{t, t.TempDir()}
	testutil.Must(t, os.CopyFS(filepath.Join(p.dir, ".ci"), os.DirFS("../../../.ci")))
	p.write(".ci/run", script)
	p.write("go.mod", "module project\n\ngo 1.26\n")
	p.shell("git init -q -b main; commit")
	return p
}

// shell runs commands that must succeed. The command "commit" commits all files.
func (p project) shell(commands string) {
	p.t.Helper()
	const commit = "commit() { git add -A; git -c user.name=test -c user.email=test@example.com commit -q --allow-empty -m change; }\n"
	if output, err := p.command("bash", "-ec", commit+commands).CombinedOutput(); err != nil {
		p.t.Fatalf("%v: %s", err, output)
	}
}

func (p project) write(name, text string) {
	testutil.Must(p.t, os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o644))
}

// command ignores the settings of a run that contains this test, so that it cannot change that run's records or repository.
func (p project) command(name string, arguments ...string) *exec.Cmd {
	cmd := exec.CommandContext(p.t.Context(), name, arguments...)
	cmd.Dir = p.dir
	for _, variable := range cmd.Environ() {
		if !strings.HasPrefix(variable, "TENURE_") && !strings.HasPrefix(variable, "GIT_") && !strings.HasPrefix(variable, "GOWORK=") {
			cmd.Env = append(cmd.Env, variable)
		}
	}
	cmd.Env = append(cmd.Env, "TMPDIR="+p.t.TempDir()) // A failed run keeps its logs.
	return cmd
}

// A call is one run of the script, and what it must do.
type call struct {
	variables, arguments string
	ran                  string // the parts, in order
	status               int
	prints               string
}

func (p project) check(calls ...call) {
	p.t.Helper()
	for _, c := range calls {
		p.write(".git/ran", "")
		cmd := p.command("bash", strings.Fields(".ci/run "+c.arguments)...)
		cmd.Env = append(cmd.Env, strings.Fields(c.variables)...)
		output, _ := cmd.CombinedOutput()
		log, err := os.ReadFile(filepath.Join(p.dir, ".git/ran"))
		testutil.Must(p.t, err)
		ran := strings.Join(strings.Fields(string(log)), " ")
		status := cmd.ProcessState.ExitCode()
		if ran != c.ran || status != c.status || !strings.Contains(string(output), c.prints) {
			p.t.Fatalf("the script ran %q and ended with %d; want %+v\n%s", ran, status, c, output)
		}
	}
}

const (
	everyPart = "unit suite:a suite:b old:x old:y"
	signalled = -1
)

func TestFullRunContinuesAfterItsTimeLimit(t *testing.T) {
	newProject(t).check(
		call{variables: "TENURE_MINUTES=1 SLOW=suite:a", arguments: "full", ran: "unit suite:a", status: 3, prints: "to run: suite:b old:x old:y"},
		call{arguments: "full", ran: "suite:b old:x old:y", prints: "5 passed, 0 failed"},
		call{arguments: "full", prints: "5 passed, 0 failed"},
	)
}

func TestFullRunRepeatsAnInterruptedPart(t *testing.T) {
	newProject(t).check(
		call{variables: "STOP=suite:b", arguments: "full", ran: "unit suite:a suite:b", status: signalled},
		call{arguments: "full", ran: "suite:b old:x old:y"},
	)
}

func TestFullRunReportsAndRepeatsFailedAndSkippedParts(t *testing.T) {
	newProject(t).check(
		call{variables: "FAIL=suite:b SKIP=unit", arguments: "full", ran: everyPart, status: 1, prints: "parts left out: unit;"},
		call{arguments: "full", ran: "suite:b unit", prints: "5 passed, 0 failed, 0 skipped"},
	)
}

func TestSummaryNamesTheSkippedTestThatFailedAStep(t *testing.T) {
	p := newProject(t)
	p.shell("MISS=unit bash .ci/run unit >.git/output && exit 1; sed -n '/^=== summary/,$p' .git/output | grep TestMissing")
}

func TestPassCountsOnlyForTheSameCode(t *testing.T) {
	p := newProject(t)
	p.check(call{variables: "FAIL=old:x", arguments: "full", ran: everyPart, status: 1})
	p.write("fix.txt", "an uncommitted change")
	p.check(call{arguments: "full", ran: "old:x unit suite:a suite:b old:y"})
}

func TestPassDoesNotCountIfTheCodeChangedMeanwhile(t *testing.T) {
	p := newProject(t)
	p.write("fix.txt", "an uncommitted change")
	p.check(call{variables: "EDIT=suite:a", arguments: "full suite", ran: "suite:a suite:b", status: 3})
	p.write("fix.txt", "an uncommitted change")
	p.check(call{arguments: "full", ran: "unit old:x old:y suite:a suite:b"})
}

func TestRecordsInTheWorkTreeAreRefused(t *testing.T) {
	newProject(t).check(call{variables: "TENURE_RECORDS=records", arguments: "full", status: 2, prints: "outside the work tree"})
}

func TestProfileMustBeKnown(t *testing.T) {
	newProject(t).check(
		call{variables: "TENURE_PROFILE=3.9", arguments: "ci unit", status: 2, prints: "current or older"},
		call{variables: "TENURE_PROFILE=older", arguments: "ci unit", ran: "unit"},
	)
}

func TestFullRunRecordsNoPassOnAnotherProfile(t *testing.T) {
	newProject(t).check(call{variables: "TENURE_PROFILE=older", arguments: "full", status: 2, prints: "unset it"})
}

func TestShallowCloneGetsAWarning(t *testing.T) {
	p := newProject(t)
	p.shell("git rev-parse HEAD >.git/shallow")
	p.check(call{arguments: "unit", ran: "unit", prints: "--unshallow"})
}

func TestNamedPartThatIsNotStartedHasNoResult(t *testing.T) {
	newProject(t).check(
		call{arguments: "full suite", ran: "suite:a suite:b"},
		call{variables: "TENURE_MINUTES=1 SLOW=suite:a", arguments: "full suite", ran: "suite:a", status: 3, prints: "to run: suite:b"},
	)
}

func TestCoreIsTheSameForEveryCommit(t *testing.T) {
	p := newProject(t)
	for range 3 {
		p.check(call{variables: "TENURE_SIZE=full", ran: "unit suite:a suite:b", prints: "suite:b with [] at size ci"})
		p.shell("commit")
	}
}

func TestFullRunHasTheRaceDetector(t *testing.T) {
	newProject(t).check(call{arguments: "full suite:a", ran: "suite:a", prints: "with [-race] at size full"})
}

func TestFailedStepFailsTheRun(t *testing.T) {
	newProject(t).check(
		call{variables: "FAIL=suite:b", ran: "unit suite:a suite:b", status: 1, prints: "1 failed"},
		call{variables: "FAIL=unit", ran: "unit suite:a suite:b", status: 1, prints: "1 failed"},
	)
}

func TestFlagsThatHideTestsAreRefused(t *testing.T) {
	newProject(t).check(
		call{variables: "GOFLAGS=-short", arguments: "full", status: 2, prints: "GOFLAGS has -short"},
		call{variables: "GOFLAGS=--skip=TestOne", status: 2, prints: "GOFLAGS has -skip"},
	)
}
