// Package hint stores advisory records: shard-set membership, release notifications and the tickets of waiters. A hint may
// be stale or missing. That costs time or order but never safety, because only a claim grants ownership.
package hint

import (
	"context"
	"errors"
	"time"

	"github.com/tenure-go/tenure/internal/base/access"
)

// Hint is one record. A Scope starts with a prefix for its kind of record, such as "queue/".
type Hint struct {
	Scope, Key, Value string
	// Version orders the writes of one key: a store ignores a delayed write with a lower version.
	Version int64
	TTL     time.Duration
}

// removalTTL outlasts any delayed write of the removed value.
const removalTTL = time.Minute

// TTLOf returns the TTL for a value of a hint that is usually kept for long. An empty value removes the hint, but every read of
// the scope returns its key until it expires.
func TTLOf(value string, usual time.Duration) time.Duration {
	if value == "" {
		return removalTTL
	}
	return usual
}

// Store is an optional extension of lease.Store. It uses plain reads and writes.
type Store interface {
	PutHint(ctx context.Context, h Hint) error
	// Hints returns the unexpired values of a scope by key.
	Hints(ctx context.Context, scope string) (map[string]string, error)
}

// ErrNoTable is matched by the error of a Store whose table has not been created.
var ErrNoTable = errors.New("the store has no table for hints")

// Provider is the internals of a store that may or may not have hints, such as a wrapper of another store.
type Provider interface {
	// HintStore returns nil if there are none.
	HintStore() Store
}

// Of returns the hints of a store, or nil if it has none.
func Of(store any) Store {
	if s, ok := store.(Store); ok {
		return s
	}
	if p, ok := access.As[Provider](store); ok {
		return p.HintStore()
	}
	return nil
}
