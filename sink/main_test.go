package sink_test

import (
	"fmt"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// No goroutine is left. Those of gocql are given time: see package cqlfake.
func TestMain(m *testing.M) {
	code := m.Run()
	if code == 0 {
		err := testutil.Poll(30*time.Second, func() error { return goleak.Find() })
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}
