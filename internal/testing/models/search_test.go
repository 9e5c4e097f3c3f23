package models

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// search runs Spin on one scenario, in a temporary copy of the models.
type search struct {
	scenario      scenario
	file, folder  string
	processorTime time.Duration // of all commands so far
}

func newSearch(t *testing.T, file string, s scenario) *search {
	folder := t.TempDir()
	testutil.Must(t, os.CopyFS(folder, os.DirFS(".")))
	return &search{scenario: s, file: file, folder: folder}
}

// run makes Spin generate the verifier, compiles the verifier and runs it.
func (s *search) run(t *testing.T) result {
	// gcc needs longer to compile a verifier than a small search takes. tcc compiles at once, but does not optimize.
	compiler, hashTable := "tcc", "-w22"
	if s.scenario.large {
		compiler, hashTable = "gcc", "-w26"
	}
	s.command(t, "spin", append(s.scenario.defines(), "-a", s.file)...)
	s.command(t, compiler, "-w", "-O2", "-o", "pan", "pan.c",
		"-DSAFETY", "-DNOFAIR", // The models have only assertions.
		"-DNOREDUCE",    // Almost every step uses shared variables, so partial order reduction saves nothing.
		"-DHC4",         // The verifier stores a hash of each state instead of the state.
		"-DMEMLIM=8192", // In MiB.
	)
	output := s.command(t, "./pan", hashTable,
		"-E",       // A process may wait for ever.
		"-n",       // The report omits unreached statements.
		"-m200000", // This limits the number of steps in one execution.
		"-b",       // Reaching that limit is an error.
	)
	return result{output}
}

// trace returns what the model prints in the counterexample, and its last state. It is empty if the search has found none.
func (s *search) trace(t *testing.T) string {
	if _, err := os.Stat(filepath.Join(s.folder, s.file+".trail")); err != nil {
		return ""
	}
	output := s.command(t, "spin", append(s.scenario.defines(), "-t", "-T", s.file)...)
	return aboutGoals.ReplaceAllString(output, "")
}

// aboutGoals matches the C code of the goals, and Spin's warning that a replay only prints it. That code changes no state.
var aboutGoals = regexp.MustCompile(`(?s:\A.*warning====\n\n)|c_code\d+:.*\n`)

func (s *search) command(t *testing.T, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = s.folder
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatalf("%v; the searches need Debian's packages spin, gcc and tcc", err)
	}
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", program, strings.Join(args, " "), err, output)
	}
	s.processorTime += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return string(output)
}
