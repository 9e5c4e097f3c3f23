package shard

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/shardset"
	"github.com/tenure-go/tenure/ownership"
)

// Of returns the shard of a key: the first 8 bytes of the key's SHA-256, as a big-endian unsigned integer, modulo size.
// The rule will never change. Of returns -1 if size is not positive.
func Of(key string, size int) int {
	if size < 1 {
		return -1
	}
	sum := sha256.Sum256([]byte(key))
	return int(binary.BigEndian.Uint64(sum[:]) % uint64(size))
}

// Route says who owns a shard.
type Route struct {
	Owner   ownership.Owner
	Address string // the owner's [Config].Address
	Token   ownership.Token
}

// MemberInfo describes one member of a set.
type MemberInfo struct {
	Owner    ownership.Owner
	Address  string
	Shards   int // how many shards it owns
	Target   int // how many it owns once the set is balanced
	Draining bool
}

// Router finds the owners of a set's shards in a local cache, which it refreshes in the background. While the backend is
// unreachable it keeps the last known routes and calls OnTrouble. A Router is safe for concurrent use.
type Router struct {
	name string
	view shardset.View
}

// NewRouter follows an existing set without joining it, and writes nothing. ctx bounds only the first load. Call
// [Router.Close] when done.
func NewRouter(ctx context.Context, backend Backend, name string) (*Router, error) {
	if err := checkSet(ctx, backend, name); err != nil {
		return nil, fmt.Errorf("shard.NewRouter: %w", err)
	}
	view, err := backend.Observe(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("reading shard set %s: %w", name, err)
	}
	return &Router{name: name, view: view}, nil
}

// Name returns the name of the set.
func (r *Router) Name() string { return r.name }

// Size returns the number of shards.
func (r *Router) Size() int { return r.view.Size() }

// ShardOf returns the shard of a key; see [Of].
func (r *Router) ShardOf(key string) int { return Of(key, r.Size()) }

// Lookup returns a shard's owner without sending a request. The answer may be stale. ok is false if the shard has no known
// owner or is out of range.
func (r *Router) Lookup(shard int) (route Route, ok bool) {
	if shard < 0 || shard >= r.Size() {
		return Route{}, false
	}
	route = Route(r.view.Route(shard))
	return route, route.Token.Valid()
}

// Members returns the live members, from the cache.
func (r *Router) Members() []MemberInfo {
	var list []MemberInfo
	for _, m := range r.view.Members() {
		list = append(list, MemberInfo(m))
	}
	return list
}

// Close stops refreshing the cache. On a [Member] it also cancels all work at once, waits for it for up to Timing.Drain,
// releases the shards and leaves the set; the error matches [ownership.ErrDraining] if work is still running. Close is
// idempotent.
func (r *Router) Close(ctx context.Context) error {
	if ctx == nil {
		return ctxutil.ErrNil
	}
	if err := r.view.Close(ctx); err != nil {
		return fmt.Errorf("closing shard set %s: %w", r.name, err)
	}
	return nil
}
