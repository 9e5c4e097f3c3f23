package leased

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/sharding/plan"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// Package lease audits the shards that a member holds. This file repairs what else a truncation or a restore does to a set.

// VerifySettings is called by package lease every AuditEvery. It stores a lost definition again. A definition with another size
// ends the member's session, because the members of that size use other rows for the same shards.
func (s setStore) VerifySettings(ctx context.Context) error {
	if store, ok := s.Store.(interface{ VerifySettings(context.Context) error }); ok {
		if err := store.VerifySettings(ctx); err != nil {
			return err
		}
	}
	ctx, cancel := s.backend.request(ctx)
	defer cancel()
	err := s.backend.define(ctx, s.set, &retry.Contention{})
	if _, differs := errors.AsType[definitionError](err); differs {
		return fmt.Errorf("%w: the definition of set %s has changed since this member joined: %w", ownership.ErrRefused, s.set.name, err)
	}
	return err
}

// releaseRevived frees, every AuditEvery, the rows that name this member's session although it has released them. No other
// member can claim them while the session lives. It reads only shards that no record lists, so normally none.
func (b *balancer) releaseRevived(ctx context.Context, s *snapshot) {
	if time.Since(b.auditedAt) < b.cfg.AuditEvery {
		return
	}
	b.auditedAt = time.Now()
	for bucket, shards := range b.set.byBucket(b.unlisted(s)) {
		if err := b.releaseOwnRows(ctx, bucket, shards); err != nil {
			return // The next audit tries again.
		}
	}
}

// unlisted returns the shards that no record lists, and that have no work here. Only the balancer starts work.
func (b *balancer) unlisted(s *snapshot) (shards []int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for shard, owner := range s.owners {
		if owner == plan.None && b.running[shard] == nil {
			shards = append(shards, shard)
		}
	}
	return shards
}

func (b *balancer) releaseOwnRows(ctx context.Context, bucket string, shards []int) error {
	ctx, cancel := b.request(ctx)
	defer cancel()
	state, err := b.store.Peek(ctx, bucket, b.set.resources(shards))
	if err != nil {
		return err
	}
	var own []lease.Grant
	session := b.own.Session()
	for _, shard := range shards {
		if row := state.Rows[b.set.resource(shard)]; !row.Free() && row.Session.String() == session {
			own = append(own, row)
		}
	}
	if len(own) == 0 {
		return nil
	}
	return b.store.Release(ctx, bucket, own).Err
}
