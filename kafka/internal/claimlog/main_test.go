package claimlog

import (
	"fmt"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// TestMain checks that no goroutine is left. With -short, the check outlasts a stall of the machine.
func TestMain(m *testing.M) {
	code := m.Run()
	var limit time.Duration
	if testing.Short() {
		limit = 30 * time.Second
	}
	if code == 0 {
		if err := testutil.Poll(limit, func() error { return goleak.Find() }); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}
