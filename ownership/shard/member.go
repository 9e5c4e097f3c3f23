package shard

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/shardset"
	"github.com/tenure-go/tenure/ownership"
)

// Member is this process's membership of a set. It is safe for concurrent use.
type Member struct {
	Router
	membership shardset.Membership
	work       Work
	values     context.Context // supplies the values of the work's context
	hooks      ownership.Hooks
	timing     ownership.Timing

	mu    sync.RWMutex
	owned map[int]*ownedShard
}

// ownedShard is a shard that accepts calls of Do.
type ownedShard struct {
	ctx      context.Context
	tenure   *ownership.Tenure
	requests sync.WaitGroup
}

// Join joins a set, and creates it if it does not exist. Shards are assigned in the background, so work may start before
// or after Join returns. ctx bounds only the call, and supplies the values of the work's context. To shut down, call
// [Member.Drain] and then Close.
//
// An invalid cfg, or a Size that differs from the stored one, returns an [ownership.ErrInvalid] and changes nothing.
func Join(ctx context.Context, backend Backend, cfg Config, work Work) (*Member, error) {
	err := errors.Join(checkSet(ctx, backend, cfg.Name), cfg.validate())
	if work == nil {
		err = errors.Join(err, ownership.Invalid("work", "nil", "must be a function", "pass the work to run for each shard"))
	}
	if err != nil {
		return nil, fmt.Errorf("shard.Join: %w", err)
	}
	m := &Member{work: work, values: context.WithoutCancel(ctx), owned: map[int]*ownedShard{}}
	m.hooks, m.timing = backend.Settings()
	if m.membership, err = backend.Join(ctx, shardset.Spec(cfg), m.serve); err != nil {
		return nil, fmt.Errorf("joining shard set %s: %w", cfg.Name, err)
	}
	m.Router = Router{name: cfg.Name, view: m.reportBalance(cfg.Name)}
	return m, nil
}

// Run joins a set and stays a member until ctx ends. It then drains for up to Timing.Drain, closes, and returns nil if all
// shards were released.
func Run(ctx context.Context, backend Backend, cfg Config, work Work) error {
	m, err := Join(ctx, backend, cfg, work)
	if err != nil {
		return err
	}
	<-ctx.Done()
	drain, cancel := context.WithTimeout(m.values, m.timing.Drain)
	defer cancel()
	_ = m.Drain(drain) // Close releases what remains
	return m.Close(m.values)
}

// Owner returns this member's identity, as routes show it.
func (m *Member) Owner() ownership.Owner { return m.membership.Self() }

// Drain hands this member's shards to the others, and returns when it owns none. The member gets no more shards, but it
// can still route requests until Close. If ctx ends first, Drain returns an error and the handover continues.
func (m *Member) Drain(ctx context.Context) error {
	if ctx == nil {
		return ctxutil.ErrNil
	}
	if err := m.membership.Drain(ctx); err != nil {
		return fmt.Errorf("draining shard set %s: %w", m.name, err)
	}
	return nil
}

// Do calls f with the tenure of a shard that this member owns, and returns f's error. A move waits for f, for up to
// Timing.Drain. The context of f ends with ctx, or when the tenure can no longer commit. f may run before [Work] has
// loaded the shard's state, and concurrently with other calls.
//
// If this member does not own the shard, or is handing it over, Do returns a *[NotOwnerError] without calling f.
func (m *Member) Do(ctx context.Context, shard int, f func(ctx context.Context, t *ownership.Tenure) error) error {
	switch {
	case ctx == nil:
		return ctxutil.ErrNil
	case f == nil:
		return ownership.Invalid("f", "nil", "must be a function", "pass the request to run")
	case shard < 0 || shard >= m.Size():
		return ownership.Invalid("shard", shard, fmt.Sprintf("must be from 0 to %d", m.Size()-1), "get it from ShardOf")
	}
	m.mu.RLock()
	s := m.owned[shard]
	if s != nil {
		s.requests.Add(1)
		defer s.requests.Done()
	}
	m.mu.RUnlock()
	if s == nil || s.ctx.Err() != nil {
		err := &NotOwnerError{Set: m.name, Shard: shard}
		if route, _ := m.Lookup(shard); route.Owner != m.Owner() {
			err.Route = route
		}
		return err
	}
	ctx, stop := ctxutil.CancelWith(ctx, s.tenure.CommitContext())
	defer stop()
	return f(ctx, s.tenure)
}

// ErrNotOwner matches every *[NotOwnerError].
var ErrNotOwner = errors.New("this member does not own the shard")

// NotOwnerError says where to send a request instead.
type NotOwnerError struct {
	Set   string
	Shard int
	// Route is the cached owner, and never this member. It is zero if no owner is known.
	Route
}

// Error names the owner.
func (e *NotOwnerError) Error() string {
	if !e.Token.Valid() {
		return fmt.Sprintf("shard %d of %s has no owner now; retry shortly", e.Shard, e.Set)
	}
	return fmt.Sprintf("shard %d of %s is owned by %q at %q with token %d; send the request there", e.Shard, e.Set, e.Owner, e.Address, e.Token)
}

// Is makes errors.Is(err, ErrNotOwner) true.
func (e *NotOwnerError) Is(target error) bool { return target == ErrNotOwner }
