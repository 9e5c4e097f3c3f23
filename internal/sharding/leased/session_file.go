package leased

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
)

// EntryStarter is an optional extension of Store. With it, each member of a shard set is listed in the process's session file.
type EntryStarter interface {
	// StartEntry is sessionfile.Start for a member of a set.
	StartEntry(ctx context.Context, set string) (*sessionfile.Entry, error)
}

func (b *backend) startEntry(ctx context.Context, set string) (*sessionfile.Entry, error) {
	if starter, ok := b.store.(EntryStarter); ok {
		return starter.StartEntry(ctx, set)
	}
	return nil, nil
}

// LeaveHint returns the write that removes the record of a member whose process has exited.
func LeaveHint(s sessionfile.Session) hint.Hint {
	return hint.Hint{Scope: set{name: s.Set}.scope(), Key: s.Owner, Version: time.Now().UnixMicro(), TTL: s.TTL}
}
