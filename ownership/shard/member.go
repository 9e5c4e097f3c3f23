package shard

import (
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/ownership"
)

// Member is this process's membership of a set. It is safe for concurrent use.
type Member struct {
	Router
	membership shardset.Membership
	routable   bool // The member has an address.
	work       Work
	loads      bool            // The work loads a state first.
	values     context.Context // supplies the values of the work's context
	hooks      ownership.Hooks
	timing     ownership.Timing
	health     *supervise.Supervisor
	tenures    requestTable[*ownership.Tenure]
	misrouted  wake.Signal // Another process has forwarded a request that this member cannot run.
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
	m := newMember(ctx, backend)
	m.work = work
	if err := m.join(ctx, backend, cfg); err != nil {
		return nil, err
	}
	return m, nil
}

func newMember(ctx context.Context, backend Backend) *Member {
	hooks, timing := backend.Settings()
	return &Member{values: storewatch.Supervised(context.WithoutCancel(ctx)), hooks: hooks, timing: timing, health: supervise.New(supervise.Shards, timing), misrouted: wake.NewSignal()}
}

func (m *Member) join(ctx context.Context, backend Backend, cfg Config) (err error) {
	spec := shardset.Spec{
		Name:      cfg.Name,
		Size:      cfg.Size,
		Address:   cfg.Address,
		Weight:    cfg.Weight,
		MaxShards: cfg.MaxShards,
		MaxMoves:  cfg.MaxMoves,
		Health:    m.health,
	}
	if m.membership, err = backend.Join(ctx, spec, m.serve); err != nil {
		return fmt.Errorf("joining shard set %s: %w", cfg.Name, err)
	}
	m.warnOfWildcard(cfg)
	m.routable = cfg.Address != ""
	m.Router = newRouter(cfg.Name, m.reportBalance(cfg.Name))
	return nil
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

// Do calls f with the tenure of a shard that this member owns, and returns f's error. A move waits for f, for up to
// Timing.Drain. The context of f ends with ctx, or when the tenure can no longer commit. A stream must end sooner, so run it
// under [UntilMove]. f may run concurrently with other calls,
// and before [Work] has started. If requests need state that is loaded for each tenure, use [JoinStateful].
//
// If this member does not own the shard, or is handing it over, Do returns a *[NotOwnerError] at once, without calling f.
// [Router.Await] waits for the next owner.
func (m *Member) Do(ctx context.Context, shard int, f func(ctx context.Context, t *ownership.Tenure) error) error {
	if err := m.checkCall(ctx, shard); err != nil {
		return err
	}
	if f == nil {
		return errNilRequest
	}
	if s := m.tenures.enter(shard); s != nil {
		return s.run(ctx, nil, f)
	}
	return &NotOwnerError{Set: m.name, Shard: shard, Route: m.otherOwner(ctx, shard)}
}

var errNilRequest = ownership.Invalid("f", "nil", "must be a function", "pass the request to run")

// otherOwner returns the cached route, unless it is this member's or older than this member's last tenure. ctx is that of a
// request that this member cannot run.
func (m *Member) otherOwner(ctx context.Context, shard int) Route {
	if ctx.Value(shardset.ForwardedKey{}) != nil {
		m.misrouted.Notify()
	}
	route, _ := m.Lookup(shard)
	if route.Owner == m.Owner() || route.Token < m.tenures.lastToken(shard) {
		return Route{}
	}
	return route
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
