//go:build linux

package blame_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// wantOutage repeats a call until its error has the text. No error on the way may be blamed on the record.
func wantOutage(t *testing.T, text string, call func() error) {
	t.Helper()
	testutil.Await(t, patience, func() error {
		err := call()
		if err != nil && causeOf(err) == blame.Record {
			t.Errorf("the record is blamed for %T: %v", err, err)
		}
		if err == nil || !strings.Contains(err.Error(), text) {
			return fmt.Errorf("the error is %v, want %q", err, text)
		}
		for _, wrapped := range []error{fmt.Errorf("looking up: %w", err), fmt.Errorf("looking up: %v", err)} {
			if causeOf(wrapped) != blame.Outage {
				t.Errorf("no outage: %T: %v", wrapped, wrapped)
			}
		}
		return nil
	})
}

func wantRecord(t *testing.T, err error) {
	t.Helper()
	if err == nil || causeOf(err) != blame.Record {
		t.Errorf("the record is not blamed for %T: %v", err, err)
	}
}

// keepCalling makes each call in a loop while a fault runs, and until all have succeeded after it. No error may reject a record.
func keepCalling(t *testing.T, calls map[string]func() error, fault func()) {
	over := make(chan struct{})
	var running sync.WaitGroup
	defer running.Wait()
	defer close(over)
	for name, call := range calls {
		running.Go(func() {
			var doubts int
			for t.Context().Err() == nil && !t.Failed() {
				doubts = checkError(t, name, call(), doubts)
				select {
				case <-over:
					return
				case <-time.After(2 * time.Millisecond):
				}
			}
		})
	}
	fault()
	for _, call := range calls {
		testutil.Await(t, patience, call)
	}
}

// checkError takes and returns the number of doubtful errors in a row.
func checkError(t *testing.T, name string, err error, doubts int) int {
	switch {
	case err == nil || causeOf(err) == blame.Outage:
		return 0
	case causeOf(err) != blame.Doubtful || doubts == 2:
		t.Errorf("%s: the record is blamed for %T: %v", name, err, err)
	}
	return doubts + 1
}
