package memory

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/sharding/leased"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/shard"
)

// Shards returns a backend for shard sets in store. Give each simulated process its own [Store.Client]; Cut on that
// client then simulates its crash. Membership requests count as OpPeekSession.
func Shards(store *Store, owner string, opts ...Option) (shard.Backend, error) {
	if store == nil {
		return nil, fmt.Errorf("memory.Shards: %w", ownership.Invalid("store", "nil", "must not be nil", "get one from NewStore"))
	}
	return leased.New(shardStore{store}, config(owner, opts))
}

// shardPrefix separates the buckets of shard sets from those of plain resources, whose names are valid UTF-8.
const shardPrefix = "\xff"

type shardStore struct{ *Store }

func (s shardStore) Claim(ctx context.Context, c lease.Claim) lease.Result[lease.Bucket] {
	c.Bucket = shardPrefix + c.Bucket
	return s.Store.Claim(ctx, c)
}

func (s shardStore) Release(ctx context.Context, bucket string, grants []lease.Grant) lease.Result[lease.Bucket] {
	return s.Store.Release(ctx, shardPrefix+bucket, grants)
}

func (s shardStore) Grants(ctx context.Context, bucket string, resources []string) (lease.Bucket, error) {
	return s.Store.Grants(ctx, shardPrefix+bucket, resources)
}

func (s shardStore) Peek(ctx context.Context, bucket string, resources []string) (lease.Bucket, error) {
	return s.Store.Peek(ctx, shardPrefix+bucket, resources)
}

// PutHint and Hints call PeekSession so that they are counted, and fail with injected faults.
func (s shardStore) PutHint(ctx context.Context, h hint.Hint) error {
	if _, err := s.PeekSession(ctx, lease.ID{}); err != nil {
		return err
	}
	return access.Of(&s.data.dataAccess).hints.PutHint(ctx, h)
}

func (s shardStore) Hints(ctx context.Context, scope string) (map[string]string, error) {
	if _, err := s.PeekSession(ctx, lease.ID{}); err != nil {
		return nil, err
	}
	return access.Of(&s.data.dataAccess).hints.Hints(ctx, scope)
}

func (s shardStore) ScanGrants(ctx context.Context, _ time.Duration, visit func(lease.Grant, ownership.Token) error) error {
	if _, err := s.PeekSession(ctx, lease.ID{}); err != nil {
		return err
	}
	s.data.mu.Lock()
	defer s.data.mu.Unlock()
	for name, bucket := range s.data.buckets {
		for _, g := range bucket.rows {
			if !strings.HasPrefix(name, shardPrefix) || g.Free() {
				continue
			}
			if err := visit(g, bucket.fence); err != nil {
				return err
			}
		}
	}
	return nil
}
