//go:build linux

package cirunner_test

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// script replaces .ci/run. Its first step runs the tests that $RUN names, and requires a pass from those in $LISTED.
const script = `set -uo pipefail
core=(first last)
full=()
declare -A pieces=()
step_first() { tests . -run "$(pattern_of $RUN)" . && require_passes $LISTED; }
step_last() { echo "the last step has run"; }
install_runner() { :; }
source .ci/runner.sh
main "$@"
`

const sampleTests = `package project

import "testing"

func TestPass(t *testing.T) {
	t.Run("good", func(t *testing.T) {})
}
func TestMixed(t *testing.T) {
	t.Run("good", func(t *testing.T) {})
	t.Run("good and bad", func(t *testing.T) { t.Fail() })
}
func TestSkip(t *testing.T)    { t.Skip("no server") }
func TestLeftOut(t *testing.T) { t.Skip("left out: it is long") }
`

func TestOnlyTestsThatHaveRunCountAsAPass(t *testing.T) {
	for _, tool := range []string{"gotestsum", "jq"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip("run this test with .ci/run, which installs", tool)
		}
	}
	p := newProject(t)
	p.write(".ci/run", script)
	p.write("project_test.go", sampleTests)
	for _, c := range []struct{ run, listed, failure string }{
		{run: "TestPass TestLeftOut", listed: "TestPass"},
		{run: "TestPass TestMixed/good", listed: "TestPass TestMixed/good"},
		{run: "TestPass TestMixed", failure: "FAIL"},
		{run: "TestPass TestSkip", failure: "TestSkip was skipped"},
		{run: "TestRenamed", failure: "no test has run"},
		{run: "TestPass TestRenamed", listed: "TestRenamed", failure: "TestRenamed has not passed"},
		{run: "TestPass TestLeftOut", listed: "TestLeftOut", failure: "TestLeftOut has not passed"},
	} {
		cmd := p.command("bash", ".ci/run")
		cmd.Env = append(cmd.Env, "RUN="+c.run, "LISTED="+c.listed)
		output, err := cmd.CombinedOutput()
		text := string(output)
		if (err != nil) != (c.failure != "") || !strings.Contains(text, c.failure) || !strings.Contains(text, "the last step has run") {
			t.Errorf("%+v: %v\n%s", c, err, text)
		}
	}
}

func TestWideRunHasEverySuite(t *testing.T) {
	testutil.SkipIfShort(t)
	output, err := project{t, "../../.."}.command(".ci/run", "wide", "list").Output()
	testutil.Must(t, err)
	steps := strings.Fields(string(output))
	// These need containers, a quiet machine or other servers, or have only benchmarks.
	others := []string{"compose", "healing", "slow", "secured", "versions", "throughput"}
	files, err := filepath.Glob("../../../integration/*/*_test.go")
	testutil.Must(t, err)
	for _, file := range files {
		suite := filepath.Base(filepath.Dir(file))
		if !slices.Contains(steps, "suite:"+suite) && !slices.Contains(others, suite) {
			t.Fatalf("the wide run lacks integration/%s; add it to a part in .ci/run", suite)
		}
	}
}
