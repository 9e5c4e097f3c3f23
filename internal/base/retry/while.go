package retry

import (
	"context"
	"fmt"
)

// While repeats step, with backoff, while it fails with a temporary error. It calls step at least once, and calls temporary once
// after each failure. If ctx ends before the next attempt, the result wraps both the cause of ctx and the last error.
func While(ctx context.Context, backoff Backoff, temporary func(error) bool, step func() error) error {
	for {
		err := step()
		if err == nil || !temporary(err) {
			return err
		}
		if cause := backoff.Wait(ctx); cause != nil {
			return fmt.Errorf("%w: %w", cause, err)
		}
	}
}
