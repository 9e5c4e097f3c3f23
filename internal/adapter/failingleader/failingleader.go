// Package failingleader has the hint that tells `tenure status` of a leader that keeps failing.
package failingleader

import (
	"context"
	"strings"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
)

// The key of a hint is the resource, and its value is the format's version and the owner.
const (
	scope       = "failing-leader"
	valuePrefix = "1:"
)

// TTL outlasts the turn of the next failing leader, so the hint stays while all replicas fail. Nobody removes the hint, because
// a healthy successor would have to look for it in every tenure.
const TTL = 75 * time.Second

const publishTimeout = 5 * time.Second

// Publisher returns the function that records that an owner's work has had no success for too long. The hint is only for
// display, so that function ignores errors, and does nothing if store is nil.
func Publisher(store hint.Store) func(ctx context.Context, resource, owner string) {
	return func(ctx context.Context, resource, owner string) {
		if store == nil {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, publishTimeout)
		defer cancel()
		_ = store.PutHint(ctx, hint.Hint{Scope: scope, Key: resource, Value: valuePrefix + owner, Version: time.Now().UnixMicro(), TTL: TTL})
	}
}

// Read returns the owners that have published within the last TTL, by resource. The owner is empty if its hint has another format.
func Read(ctx context.Context, store hint.Store) (map[string]string, error) {
	values, err := store.Hints(ctx, scope)
	owners := map[string]string{}
	for resource, value := range values {
		owner, known := strings.CutPrefix(value, valuePrefix)
		if !known {
			owner = ""
		}
		owners[resource] = owner
	}
	return owners, err
}
