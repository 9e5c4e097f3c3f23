package ownership

import (
	"context"
	"iter"
)

// Observer reads who owns what. Its methods write nothing, join no group and need only read permissions, so they cannot disturb
// the owners. A resource whose owner's session has ended is reported as vacant, except while [Holder].Revoked
// is set. Get one from cassandra.NewObserver or kafka.NewObserver. All methods are safe for concurrent use.
type Observer interface {
	// List yields the holder of every held resource whose name starts with prefix, in no defined order. It reads in pages,
	// so it is not a snapshot. An error ends the sequence.
	List(ctx context.Context, prefix string) iter.Seq2[Holder, error]
	// Holder is as in [Ownership].
	Holder(ctx context.Context, resource string) (Holder, error)
	// Watch is as in [Ownership].
	Watch(ctx context.Context, resource string) iter.Seq2[Holder, error]
	// Members yields the processes that have a live session. An error ends the sequence.
	Members(ctx context.Context) iter.Seq2[Member, error]
	// Close ends all watches and stops the Observer's goroutines. It is idempotent.
	Close(ctx context.Context) error
}

// Member is a process with a live session.
type Member struct {
	// Owner is zero if it is not known, as for a Kafka consumer that has claimed nothing.
	Owner Owner
	// Session is the session id on Cassandra and the group member id on Kafka.
	Session string
	// Host is the client address that the server reports, if any.
	Host string
}
