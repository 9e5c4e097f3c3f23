package testutil

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestPollReturnsTheLastErrorAtItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		err := Poll(time.Second, func() error { return io.EOF })
		if took := time.Since(start); !errors.Is(err, io.EOF) || took != time.Second {
			t.Errorf("Poll returned %v after %v", err, took)
		}
	})
}

func TestPollChecksAgainAfterAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stalled := false
		Must(t, Poll(time.Second, func() error {
			if stalled {
				return nil
			}
			stalled = true
			time.Sleep(time.Minute)
			return io.EOF
		}))
	})
}
