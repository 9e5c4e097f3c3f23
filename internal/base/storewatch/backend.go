package storewatch

import (
	"context"

	"github.com/tenure-go/tenure/internal/base/background"
)

// Backend is what fences need from an adapter, and what ownership.Run needs when a leader reaches the [Limit].
type Backend struct {
	// Publish records the failure for `tenure status`. It returns within a few seconds.
	Publish func(ctx context.Context, resource, owner string)
	// Assigned means that the backend chooses the owner, as in Kafka's slot mode. A release then moves nothing.
	Assigned bool
	// Background has the writes that a fence finishes after their tenure has ended. The ownership closes it.
	Background *background.Group
}
