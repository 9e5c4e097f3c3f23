package testutil

import (
	"os"
	"slices"
	"testing"
)

// Full reports whether TENURE_SIZE is full. Use it for the number of repetitions. Use [Long] for a case that other runs
// lack, so that TENURE_SIZE=long .ci/run STEP reaches the case, as .ci/run full does.
func Full() bool { return os.Getenv("TENURE_SIZE") == "full" }

// Sized returns full in a full run, and usual in any other.
func Sized[T any](usual, full T) T {
	if Full() {
		return full
	}
	return usual
}

// Long reports whether a test runs its long cases. It does if TENURE_SIZE is long or full.
func Long(t testing.TB) bool {
	t.Helper()
	size := os.Getenv("TENURE_SIZE")
	if !slices.Contains([]string{"", "ci", "long", "full"}, size) {
		t.Fatalf("TENURE_SIZE is %q; it must be ci, long or full", size)
	}
	return size == "long" || size == "full"
}

// FullOnly skips a test unless [Long] reports true.
func FullOnly(t testing.TB) {
	t.Helper()
	if !Long(t) {
		t.Skip("left out: set TENURE_SIZE=long to run this long test")
	}
}

// Soak skips a test that is too long even for TENURE_SIZE=long, except in a full run.
func Soak(t testing.TB) {
	t.Helper()
	if !Full() {
		t.Skip("left out: set TENURE_SIZE=full to run this soak test")
	}
}

// SkipIfShort keeps a slow test, or one that a stall of the machine would fail, out of go test -short. .ci/run wide includes it.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("left out: run go test without -short to include this test")
	}
}
