//go:build linux

package cirunner_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const hangingTest = `package project

import (
	"os"
	"testing"
	"time"
)

func TestHangs(t *testing.T) {
	os.WriteFile(".git/hangs", nil, 0o644)
	time.Sleep(time.Hour)
}
`

// override replaces variables and functions of the runner. Progress appears every second.
func (p project) override(definitions string) {
	p.write(".ci/run", strings.Replace(script, `main "$@"`, definitions+"\nprogress_interval=1\n"+`main "$@"`, 1))
}

// setStep replaces the commands of the step named unit, and those that print its time limit in seconds.
func (p project) setStep(commands, limit string) {
	p.override(fmt.Sprintf("step_unit() { %s; }\nlimit_of() { %s; }", commands, limit))
}

// runUnit runs ".ci/run unit". It returns what that has printed, and the path of the step's log file.
func (p project) runUnit(wantStatus int) (output, log string) {
	p.t.Helper()
	cmd := p.command("bash", ".ci/run", "unit")
	printed, _ := cmd.CombinedOutput()
	start := regexp.MustCompile(`logs to (.*)`).FindSubmatch(printed)
	if status := cmd.ProcessState.ExitCode(); status != wantStatus || start == nil {
		p.t.Fatalf("the script ended with %d; want %d and the name of a log\n%s", status, wantStatus, printed)
	}
	return string(printed), string(start[1])
}

func TestHangingTestIsNamedAndItsStackIsPrinted(t *testing.T) {
	p := newProject(t)
	p.write("hang_test.go", hangingTest)
	// The limit counts from the start of the test, because the compiler can be slow.
	p.setStep("tests . .", "until grep -qs TestHangs $logs/unit.json && [ -e .git/hangs ]; do sleep 0.1; done; echo 2")

	output, log := p.runUnit(1)

	for _, want := range []string{"running: project.TestHangs", "has reached its time limit", "UNFINISHED project TestHangs", "hang_test.go:11"} {
		if !strings.Contains(output, want) {
			t.Errorf("the output lacks %q:\n%s", want, output)
		}
	}
	if _, err := os.Stat(log); err != nil {
		t.Errorf("the log of a failed step is gone: %v", err)
	}
}

func TestHangingCommandIsStopped(t *testing.T) {
	p := newProject(t)
	p.setStep("sleep 3600; true", "echo 2")
	output, _ := p.runUnit(1)
	if !strings.Contains(output, "has reached its time limit") || !strings.Contains(output, "sleep 3600") {
		t.Errorf("the output names neither the limit nor the command:\n%s", output)
	}
}

func TestSilentStepWithinItsLimitPasses(t *testing.T) {
	p := newProject(t)
	p.setStep("sleep 3", "echo 3600")
	_, log := p.runUnit(0)
	if _, err := os.Stat(log); err == nil {
		t.Errorf("the log of a run without a failure is still there: %s", log)
	}
}

// The other steps can starve a background step for longer than its limit.
func TestLimitOfABackgroundStepCountsAfterTheOtherSteps(t *testing.T) {
	for commands, wantStop := range map[string]bool{"until [ -e .git/done ]; do sleep 0.1; done": false, "sleep 3600": true} {
		t.Run(commands, func(t *testing.T) {
			p := newProject(t)
			p.override(fmt.Sprintf(`first=(unit) lanes=() background=(vet)
step_vet() { %s; }
step_unit() { sleep 12; touch .git/done; }
limit_of() { if [ $1 = vet ]; then echo 10; else echo 3600; fi; }`, commands))

			output, err := p.command("bash", ".ci/run").CombinedOutput()

			if stopped := strings.Contains(string(output), "vet has reached its time limit"); stopped != wantStop || (err != nil) != wantStop {
				t.Errorf("stopped is %t and the error is %v; want stopped to be %t\n%s", stopped, err, wantStop, output)
			}
		})
	}
}

func TestEveryStepOfTheCoreHasALimit(t *testing.T) {
	limits, err := os.ReadFile("../../../.ci/limits")
	testutil.Must(t, err)
	for _, step := range listed(t, "list") {
		if !regexp.MustCompile(`(?m)^` + step + ` +\d`).Match(limits) {
			t.Errorf(".ci/limits has no time for %s; add a line with twice its usual minutes", step)
		}
	}
}
