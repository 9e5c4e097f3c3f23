package claimlog

import (
	"fmt"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// TestMain checks that no goroutine is left. Those of the tests that run in real time are given time to end.
func TestMain(m *testing.M) {
	code := m.Run()
	if code == 0 {
		if err := testutil.Poll(30*time.Second, func() error { return goleak.Find() }); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}
