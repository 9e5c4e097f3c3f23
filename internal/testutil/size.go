package testutil

import (
	"os"
	"testing"
)

// Full reports whether TENURE_SIZE is full. Use it for the number of repetitions. Use [Long] for a case that other runs
// lack, so that CI reaches the case.
func Full() bool { return os.Getenv("TENURE_SIZE") == "full" }

// Sized returns full in a full run, and usual in any other.
func Sized[T any](usual, full T) T {
	if Full() {
		return full
	}
	return usual
}

// Long reports whether a test runs its long cases. It does in a full run, and in one of CI's shares.
func Long(t testing.TB) bool {
	t.Helper()
	return Full() || CurrentShare(t).hasTest(t.Name())
}

// FullOnly skips a test unless [Long] reports true.
func FullOnly(t testing.TB) {
	t.Helper()
	if !Long(t) {
		t.Skipf("left out: set TENURE_SIZE=full or TENURE_SHARE=%d to run this long test", shareOf(t.Name()))
	}
}

// Soak skips a test that is too long for a share, except in a full run. CONTRIBUTING.md lists these tests.
func Soak(t testing.TB) {
	t.Helper()
	if !Full() {
		t.Skip("left out: set TENURE_SIZE=full to run this soak test")
	}
}

// SkipIfShort keeps a sweep or another slow test out of go test -short. Every CI run includes the test.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("left out: run go test without -short to include this test")
	}
}
