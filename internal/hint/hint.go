// Package hint stores advisory records: shard-set membership and release notifications. A hint may be stale or missing.
// That costs time but never safety, because only a claim grants ownership.
package hint

import (
	"context"
	"time"
)

// Hint is one record. Only one process writes a given Scope and Key.
type Hint struct {
	Scope, Key, Value string
	// Version orders the writes of one key: a store ignores a delayed write with a lower version.
	Version int64
	TTL     time.Duration
}

// Store is an optional extension of lease.Store. It uses plain reads and writes.
type Store interface {
	PutHint(ctx context.Context, h Hint) error
	// Hints returns the unexpired values of a scope by key.
	Hints(ctx context.Context, scope string) (map[string]string, error)
}
