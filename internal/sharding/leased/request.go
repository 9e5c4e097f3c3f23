package leased

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/ownership"
)

// Request stores r among the member records, so that members need no further read.
func (v *view) Request(ctx context.Context, r shardset.Request) error {
	ctx, cancel := v.request(ctx)
	defer cancel()
	err := v.store.PutHint(ctx, r.Hint(v.set.scope()))
	if err == nil || errors.Is(err, fs.ErrPermission) || errors.Is(err, ownership.ErrInvalid) {
		return err
	}
	return fmt.Errorf("%w: %w", ownership.ErrUnknown, err)
}

// obey applies the requests to this member. The caller holds mu.
func (b *balancer) obey(s *snapshot) {
	for _, r := range s.requests {
		switch {
		case r.Member != b.Self().String():
		case r.Drain:
			b.record.Draining = true
		case b.tokens[r.Shard] == r.Token:
			b.health.Move(r.Shard)
		}
	}
}
