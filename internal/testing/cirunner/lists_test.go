//go:build linux

package cirunner_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// listed returns the words that the real .ci/run prints.
func listed(t *testing.T, arguments ...string) []string {
	testutil.SkipIfShort(t)
	output, err := project{t, "../../.."}.command(".ci/run", arguments...).Output()
	testutil.Must(t, err)
	return strings.Fields(string(output))
}

func TestCoreHasEverySuite(t *testing.T) {
	core := listed(t, "list")
	// These need containers, a quiet machine or other servers, or test no feature.
	others := []string{"compose", "healing", "slow", "secured", "versions", "throughput"}
	files, err := filepath.Glob("../../../integration/*/*_test.go")
	testutil.Must(t, err)
	for _, file := range files {
		suite := filepath.Base(filepath.Dir(file))
		if !slices.Contains(core, "suite:"+suite) && !slices.Contains(others, suite) {
			t.Fatalf("no lane of .ci/run has integration/%s; add it to one, and to .ci/subjects", suite)
		}
	}
}

func TestSubjectsNamePartsOfTheFullRun(t *testing.T) {
	parts := listed(t, "full", "list")
	subjects, err := os.ReadFile("../../../.ci/subjects")
	testutil.Must(t, err)
	for _, part := range regexp.MustCompile(`(?m)^[\w:]+`).FindAllString(string(subjects), -1) {
		if !slices.Contains(parts, part) {
			t.Errorf(".ci/subjects has %s, which is no part of .ci/run full", part)
		}
	}
}
