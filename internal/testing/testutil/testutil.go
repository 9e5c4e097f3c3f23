// Package testutil has the helpers that the tests of all modules share: checks, waits, and the size of a run.
package testutil

import (
	"fmt"
	"os"
	"strconv"
	"testing"
)

// Must ends the test if err is not nil.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Figure logs a measured value. .ci/run prints it even if the test passes.
func Figure(t testing.TB, format string, args ...any) {
	t.Helper()
	t.Logf("FIGURE %s: %s", t.Name(), fmt.Sprintf(format, args...))
}

// Seed logs and returns the seed of a randomized test: TENURE_SEED if it is set, and otherwise fallback.
func Seed(t testing.TB, fallback uint64) uint64 {
	t.Helper()
	seed := fallback
	if text := os.Getenv("TENURE_SEED"); text != "" {
		var err error
		seed, err = strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("TENURE_SEED is %q; it must be a whole number", text)
		}
	}
	t.Logf("TENURE_SEED=%d", seed)
	return seed
}
