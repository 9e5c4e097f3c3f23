package ownership_test

import (
	"math/rand/v2"
	"testing"

	"go.uber.org/goleak"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// seedOf returns the seed of a randomized test. Only a full run tries a new one.
func seedOf(t *testing.T) uint64 {
	t.Helper()
	return testutil.Seed(t, testutil.Sized(1, rand.Uint64()))
}

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}
