package lease

import (
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
)

// newBackoff returns the backoff for retried store requests.
func newBackoff(limit time.Duration) retry.Backoff {
	return retry.Backoff{Min: 10 * time.Millisecond, Max: limit}
}
