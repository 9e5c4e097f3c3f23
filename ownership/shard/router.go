package shard

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/sharding/plan"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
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
	// MaxShards is the member's cap, or 0 if it has none.
	MaxShards int
	// Probation is set while the member takes no shards because an earlier process crashed soon after its start.
	Probation bool
	// Refused counts the shards that failed or stalled on the member, or that an operator is moving away.
	Refused int
	// Error is the start of the last error of a shard that fails or has failed on the member.
	Error string
}

// Router finds the owners of a set's shards in a local cache, which it refreshes in the background. While the backend is
// unreachable it keeps the last known routes and calls OnTrouble. A Router is safe for concurrent use.
type Router struct {
	name string
	view shardset.View

	closing *closing // A pointer keeps Router comparable.
}

// closing is a context that ends when Close begins.
type closing struct {
	context.Context
	begin    context.CancelFunc
	shutdown shutdown
}

func newRouter(name string, view shardset.View) Router {
	ctx, cancel := context.WithCancel(context.Background())
	return Router{name: name, view: view, closing: &closing{Context: ctx, begin: cancel}}
}

// ErrNoSet is matched by the error of [NewRouter] for a set that no member has created. That error is also an
// [ownership.ErrInvalid].
var ErrNoSet = shardset.ErrNoSet

// ErrUnavailable means that a wait for a shard ended before the shard had an owner or had loaded its state, or before
// the key's turn came. The request did not run, so it is safe to send it again.
var ErrUnavailable = errors.New("the shard is unavailable")

// NewRouter follows an existing set without joining it, and writes nothing. ctx bounds only the first load. Call
// [Router.Close] when done.
//
// In a service, prefer [AwaitRouter], because NewRouter fails until the first member has created the set.
func NewRouter(ctx context.Context, backend Backend, name string) (*Router, error) {
	if err := checkSet(ctx, backend, name); err != nil {
		return nil, fmt.Errorf("shard.NewRouter: %w", err)
	}
	view, err := backend.Observe(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("reading shard set %s: %w", name, err)
	}
	r := newRouter(name, view)
	return &r, nil
}

// AwaitRouter is [NewRouter] for a process that may start before the set's first member. It waits until the set exists or
// ctx ends, and calls OnTrouble once that has taken 5 s.
func AwaitRouter(ctx context.Context, backend Backend, name string) (*Router, error) {
	r, err := NewRouter(ctx, backend, name)
	if !errors.Is(err, ErrNoSet) {
		return r, err
	}
	hooks, timing := backend.Settings()
	wait := hookutil.BeginWait(hooks, name, timing.RequestTimeout)
	backoff := retry.Backoff{Min: 100 * time.Millisecond, Max: 2 * time.Second}
	for errors.Is(err, ErrNoSet) {
		wait.Continue(err)
		if backoff.Wait(ctx) != nil {
			return nil, ctxutil.WithCause(ctx, err)
		}
		r, err = NewRouter(ctx, backend, name)
	}
	wait.End(err)
	return r, err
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

// Await returns a shard's route as soon as its token is above after. Pass 0 to wait for any owner, or the token of a route
// that proved stale to wait for the next one. If ctx ends or the router closes first, the error matches [ErrUnavailable].
func (r *Router) Await(ctx context.Context, shard int, after ownership.Token) (route Route, err error) {
	if err := r.checkCall(ctx, shard); err != nil {
		return Route{}, err
	}
	found := func() (ok bool) {
		route, ok = r.Lookup(shard)
		return ok && route.Token > after
	}
	for !found() {
		changed := r.view.NextChange()
		if found() {
			break
		}
		if err := r.awaitChange(ctx, shard, changed, nil); err != nil {
			return Route{}, err
		}
	}
	return route, nil
}

// awaitChange waits for either channel.
func (r *Router) awaitChange(ctx context.Context, shard int, routes, local <-chan struct{}) error {
	cause := r.wait(ctx, shard, routes, local)
	if cause == nil {
		return nil
	}
	return fmt.Errorf("%w: shard %d of %s is %v: %w", ErrUnavailable, shard, r.name, r.status(shard), cause)
}

// wait returns nil if the caller should look again, and otherwise why the wait has ended.
func (r *Router) wait(ctx context.Context, shard int, routes, local <-chan struct{}) error {
	draining, due, err := r.closing.shutdown.check(r.view, shard)
	if err != nil {
		return err
	}
	select {
	case <-routes:
	case <-local:
	case <-draining:
	case <-due:
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-r.closing.Done():
		return ownership.ErrClosed
	}
	return nil
}

func (r *Router) checkCall(ctx context.Context, shard int) error {
	switch {
	case ctx == nil:
		return ctxutil.ErrNil
	case shard < 0 || shard >= r.Size():
		return ownership.Invalid("shard", shard, fmt.Sprintf("must be from 0 to %d", r.Size()-1), "get it from ShardOf")
	}
	return nil
}

// Members returns the live members, from the cache.
func (r *Router) Members() []MemberInfo {
	var list []MemberInfo
	for _, m := range r.view.Members() {
		info := MemberInfo{
			Owner:     m.Owner,
			Address:   m.Address,
			Shards:    m.Shards,
			Target:    m.Target,
			Draining:  m.Draining,
			MaxShards: m.MaxShards,
			Probation: m.Report.Probation,
		}
		for _, c := range m.Report.Conditions(r.Size()) {
			if c.Refusal >= plan.Failed {
				info.Refused++
			}
			info.Error = cmp.Or(info.Error, c.Error)
		}
		list = append(list, info)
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
	r.closing.begin()
	if err := r.view.Close(ctx); err != nil {
		return fmt.Errorf("closing shard set %s: %w", r.name, err)
	}
	return nil
}
