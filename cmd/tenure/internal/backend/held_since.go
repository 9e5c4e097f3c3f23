package backend

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/ownership"
)

// grantTimer is implemented by the internals of both observers.
type grantTimer interface {
	HeldSince(ctx context.Context, h ownership.Holder) (time.Time, error)
}

// HeldSince returns when a holder got its resource, or zero if the stored data does not tell.
func HeldSince(ctx context.Context, o ownership.Observer, h ownership.Holder) (time.Time, error) {
	timer, ok := access.As[grantTimer](o)
	if !ok || h.Vacant() {
		return time.Time{}, nil
	}
	return timer.HeldSince(ctx, h)
}
