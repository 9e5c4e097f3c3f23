package cqlclient

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
)

func TestTimeoutGrowsForTheNextRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Client{pacer: newPacer()}
		send := func(ctx context.Context) error { return retry.Sleep(ctx, 3*time.Second) }
		first := c.Paced(t.Context(), 2*time.Second, 0, send)
		second := c.Paced(t.Context(), 2*time.Second, 0, send)
		if first == nil || second != nil {
			t.Errorf("the requests returned %v and %v; want only the first to time out", first, second)
		}
	})
}
