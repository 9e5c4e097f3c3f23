package mutants

import (
	"errors"
	"regexp"
	"strings"
	"testing"
)

var failure = regexp.MustCompile(`(?m)^\s*--- FAIL: |^panic: .*`)

// caught returns nil if a test binary's output shows a failed test or a panic that came before any timeout.
func caught(output string) error {
	switch first := failure.FindString(output); {
	case strings.Contains(output, "no tests to run"):
		return errors.New("no test matches")
	case strings.HasPrefix(first, "panic: test timed out"):
		return errors.New("the tests timed out")
	case first == "":
		return errors.New("no test failed")
	}
	return nil
}

func TestOnlyAFailureCatchesAMutant(t *testing.T) {
	for output, want := range map[string]bool{
		"--- FAIL: TestX (0.1s)\nFAIL\n":                        true,
		"panic: deadlock: all goroutines in bubble are blocked": true,
		"panic: test timed out after 2m0s\n":                    false,
		"testing: warning: no tests to run\nPASS\n":             false,
		"PASS\n": false,
		"":       false, // killed
	} {
		if err := caught(output); (err == nil) != want {
			t.Errorf("output %q: %v", output, err)
		}
	}
}
