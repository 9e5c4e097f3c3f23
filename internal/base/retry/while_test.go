package retry

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

var errBusy = errors.New("busy")

func isBusy(err error) bool { return errors.Is(err, errBusy) }

func TestWhileRepeatsOnlyTemporaryErrors(t *testing.T) {
	for _, last := range []error{nil, errors.New("denied")} {
		synctest.Test(t, func(t *testing.T) {
			results := []error{errBusy, errBusy, errBusy, last}
			attempts := 0
			began := time.Now()
			temporary := func(err error) bool { return err == nil || isBusy(err) } // A success must end the loop anyway.
			err := While(t.Context(), Backoff{Min: time.Second, Max: time.Minute}, temporary, func() error {
				attempts++
				return results[attempts-1]
			})
			if err != last || attempts != len(results) {
				t.Errorf("got %v after %d attempts, want %v after %d", err, attempts, last, len(results))
			}
			if took := time.Since(began); took < 3500*time.Millisecond || took > 7*time.Second {
				t.Errorf("three delays took %v, want 3.5 to 7 s", took)
			}
		})
	}
}

func TestWhileKeepsTheCauseAndTheLastError(t *testing.T) {
	for _, timeout := range []time.Duration{0, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			cause := errors.New("stopped")
			ctx, cancel := context.WithTimeoutCause(t.Context(), timeout, cause)
			defer cancel()
			began := time.Now()
			var last error
			err := While(ctx, Backoff{Min: time.Second, Max: time.Minute}, isBusy, func() error {
				last = fmt.Errorf("%w after %v", errBusy, time.Since(began))
				return last
			})
			if !errors.Is(err, cause) || !errors.Is(err, last) {
				t.Errorf("got %v, want both %v and %v", err, cause, last)
			}
			if took := time.Since(began); took != timeout {
				t.Errorf("returned after %v, want %v", took, timeout)
			}
		})
	}
}
