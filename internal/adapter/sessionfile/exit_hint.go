package sessionfile

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
)

// ExitScope has a hint for each process whose exit was proven. The key is its ownership.Owner.
const ExitScope = "exited"

const (
	exitFormat = "1"
	exitTTL    = 15 * time.Minute
)

// ExitHint returns the hint that tells other processes not to wait for the session's process.
func (s Session) ExitHint() hint.Hint {
	return hint.Hint{Scope: ExitScope, Key: s.Owner, Value: exitFormat, Version: time.Now().UnixMicro(), TTL: exitTTL}
}

// HasExited reports whether an owner is known to have exited. The store may be nil.
func HasExited(ctx context.Context, store hint.Store, owner string) bool {
	if store == nil {
		return false
	}
	exits, _ := store.Hints(ctx, ExitScope) // After an error nothing is known.
	return exits[owner] == exitFormat
}
