package lease

import (
	"context"
	"sync"

	"github.com/tenure-go/tenure/ownership"
)

// buckets holds each bucket's cached state and lock. The lock allows one write in flight per bucket, because
// concurrent Paxos rounds on one partition make each other time out.
type buckets struct {
	mu     sync.Mutex
	byName map[string]*bucket
}

// maxCached bounds each cache in this package.
const maxCached = 10_000

// bucket is the cached state of one bucket, guarded by its lock. A stale cache is harmless: the store checks a
// claim's conditions.
type bucket struct {
	name  string
	lock  chan struct{} // holds one token while locked
	users int           // under buckets.mu

	known bool // fence is cached
	fence ownership.Token
	// highest is the highest fence that this process has seen. New tokens exceed it even if the store was
	// truncated or restored.
	highest ownership.Token
	free    map[string]bool // rows left free; true: there is a marker to be replaced
}

// lock locks the bucket. Any goroutine may call unlock.
func (bs *buckets) lock(ctx context.Context, name string) (*bucket, error) {
	bs.mu.Lock()
	b := bs.byName[name]
	if b == nil {
		if bs.byName == nil {
			bs.byName = map[string]*bucket{}
		}
		b = &bucket{name: name, lock: make(chan struct{}, 1)}
		bs.byName[name] = b
	}
	b.users++
	bs.mu.Unlock()
	select {
	case b.lock <- struct{}{}:
		return b, nil
	default:
	}
	select {
	case b.lock <- struct{}{}:
		return b, nil
	case <-ctx.Done():
		bs.leave(b)
		return nil, context.Cause(ctx)
	}
}

func (bs *buckets) unlock(b *bucket) {
	<-b.lock
	bs.leave(b)
}

func (bs *buckets) leave(b *bucket) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	b.users--
	if b.users == 0 && (!b.known || len(bs.byName) > maxCached) {
		delete(bs.byName, b.name)
	}
}

// update caches the store's answer and returns the wanted rows. It returns nil if the answer is incomplete and the
// caller must read again.
func (b *bucket) update(state Bucket, wanted []*reservation) map[string]Grant {
	rows := make(map[string]Grant, len(wanted))
	b.known = !state.Partial || state.Fence > 0
	for _, s := range wanted {
		row, known := state.Row(s.resource)
		b.known = b.known && known
		rows[s.resource] = row
	}
	b.fence, b.highest = state.Fence, max(b.highest, state.Fence)
	for r, row := range rows {
		b.setFree(r, b.known && row.Free(), row.Found)
	}
	if !b.known {
		return nil
	}
	return rows
}

// cachedFree returns the wanted rows if all are cached as free, which saves the claim a read.
func (b *bucket) cachedFree(wanted []*reservation) map[string]Grant {
	if !b.known {
		return nil
	}
	rows := make(map[string]Grant, len(wanted))
	for _, s := range wanted {
		marker, ok := b.free[s.resource]
		if !ok {
			return nil
		}
		rows[s.resource] = Grant{Resource: s.resource, Found: marker}
	}
	return rows
}

// setFree caches whether a row is free, and whether it has a free marker.
func (b *bucket) setFree(resource string, free, marker bool) {
	if !free {
		delete(b.free, resource)
		return
	}
	if b.free == nil || len(b.free) >= maxCached {
		b.free = map[string]bool{}
	}
	b.free[resource] = marker
}

// invalidate clears the cache, so that the next claim reads first.
func (b *bucket) invalidate() { b.known, b.fence, b.free = false, 0, nil }
