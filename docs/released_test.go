package docs_test

import (
	"flag"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

var released = flag.Bool("released", false, "compile the manual of the last release, which needs a clone with history")

// TestReleasedManualCompiles compiles the Go blocks of the last release's manual with today's library.
func TestReleasedManualCompiles(t *testing.T) {
	if !*released {
		t.Skip("left out: .ci/run api runs it")
	}
	text, err := os.ReadFile("../.ci/released")
	testutil.Must(t, err)
	releases := strings.Fields(string(text))
	release := releases[len(releases)-1]
	withSteps := strings.Fields(outputOf(t, "go", "run", "./internal/testing/cirunner/promised", "steps"))

	compiled := 0
	for page := range strings.FieldsSeq(outputOf(t, "git", "ls-tree", "-r", "--name-only", release, "README.md", "docs")) {
		if path.Ext(page) != ".md" {
			continue
		}
		for _, f := range goFiles(outputOf(t, "git", "show", release+":"+page)) {
			source := f.source()
			output, err := build(t, moduleFor(source), source)
			if err != nil && !allHaveSteps(string(output), withSteps) {
				t.Errorf("%s of release %.8s: %v\n%s", page, release, err, output)
			}
			compiled++
		}
	}
	if compiled == 0 {
		t.Error("no page has Go code")
	}
}

// outputOf runs a command in the root of the repository.
func outputOf(t *testing.T, name string, args ...string) string {
	t.Helper()
	command := exec.CommandContext(t.Context(), name, args...)
	command.Dir = ".."
	command.Stderr = t.Output()
	output, err := command.Output()
	testutil.Must(t, err)
	return string(output)
}

var compileError = regexp.MustCompile(`page\.go:\d+:\d+: .*`)

// allHaveSteps reports whether the compiler has printed errors, and each has all parts of a name with an upgrade step.
func allHaveSteps(output string, withSteps []string) bool {
	messages := compileError.FindAllString(output, -1)
	for _, message := range messages {
		if !slices.ContainsFunc(withSteps, func(name string) bool { return mentions(message, name) }) {
			return false
		}
	}
	return len(messages) > 0
}

func mentions(message, name string) bool {
	for part := range strings.SplitSeq(name, ".") {
		if !regexp.MustCompile(`\b` + part + `\b`).MatchString(message) {
			return false
		}
	}
	return true
}

func TestOnlyAStepExcusesACompileError(t *testing.T) {
	const (
		method   = "page.go:9:4: p.StartAt undefined (type *kafka.Partition has no field or method StartAt)\n"
		longer   = "page.go:9:4: p.StartAtEpoch undefined (type *kafka.Partition has no field or method StartAtEpoch)\n"
		function = "page.go:3:1: undefined: kafka.Open\n"
	)
	for output, want := range map[string]bool{method: true, longer: false, method + function: false, "go: no network\n": false} {
		if got := allHaveSteps(output, []string{"kafka.Partition.StartAt", "cassandra.Open"}); got != want {
			t.Errorf("%q is excused: %t, want %t", output, got, want)
		}
	}
}
