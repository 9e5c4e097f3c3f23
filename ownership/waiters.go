package ownership

import (
	"context"
	"time"
)

// Waiter is a place in the queue for a resource.
type Waiter struct {
	// Owner is the process that waits.
	Owner Owner
	// Since is when it joined the queue, by its own clock. The order of the queue does not depend on it.
	Since time.Time
}

// WaiterLister shows who waits for a resource. The Ownership and the Observer of each adapter implement it.
type WaiterLister interface {
	// Waiters returns the resource's waiters, next in turn first, without its holder. The list is for display: it
	// can include a crashed process until that one's place has expired. It is empty where the backend keeps no queue.
	Waiters(ctx context.Context, resource string) ([]Waiter, error)
}
