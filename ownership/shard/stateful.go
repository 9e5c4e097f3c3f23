package shard

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
)

// Lifecycle has the functions of a shard whose requests need state. A state belongs to one tenure: it is loaded again
// whenever the shard comes back to this member, and after its ownership was in doubt.
//
// Errors and panics of Load and Work are handled as those of a [Work] function. The next attempt starts with Load.
type Lifecycle[S any] struct {
	// Load returns the shard's state. It should first take over the shard's fence with t, and then read the data. ctx stays
	// alive for as long as the state accepts requests. If Timing.Stall is set, a long Load must call t.Progress.
	Load func(ctx context.Context, shard int, t *ownership.Tenure) (S, error)
	// Work is optional. It runs beside the requests, and must return when ctx ends. If Timing.Stall is set, Work must call
	// Progress on the tenure, so let Load keep t in the state.
	Work func(ctx context.Context, shard int, state S) error
	// Unload is optional. It is called once for each loaded state, after its requests and Work have returned. ctx is alive
	// while the tenure can commit, so Unload can flush during a planned move. Its error goes to OnTrouble.
	//
	// The running requests and Unload share Timing.Drain. Requests are cancelled after two thirds of it, which leaves Unload at least 5 s by default.
	Unload func(ctx context.Context, shard int, state S) error
}

// ErrReload makes [Stateful.Do] and [Stateful.DoKey] discard the shard's state and load it again. Wrap it in a request's
// error when the state may differ from the stored data. The errors of fenced writes do not need it. If requests keep
// returning it, each within 6 s of the last load, the shard counts as failing and may move.
var ErrReload = errors.New("the shard's state must be loaded again")

// errRequestPanicked does not match ErrReload, so it is not counted as a failure of the shard. Otherwise a client could move
// a shard by repeating a request that panics.
var errRequestPanicked = errors.New("a request panicked")

// reloadDelay keeps failing requests from reloading a shard in a tight loop.
const reloadDelay = 100 * time.Millisecond

// Stateful is a [Member] whose requests receive their shard's state.
type Stateful[S any] struct {
	*Member
	lifecycle Lifecycle[S]
	states    requestTable[loaded[S]]
	turns     turnTable
}

type loaded[S any] struct {
	state S
	guard *writeguard.Guard
}

// JoinStateful is [Join] for shards that load state before they serve requests.
func JoinStateful[S any](ctx context.Context, backend Backend, cfg Config, lifecycle Lifecycle[S]) (*Stateful[S], error) {
	err := errors.Join(checkSet(ctx, backend, cfg.Name), cfg.validate())
	if lifecycle.Load == nil {
		err = errors.Join(err, ownership.Invalid("Lifecycle.Load", "nil", "must be a function", "pass the function that loads a shard's state"))
	}
	if err != nil {
		return nil, fmt.Errorf("shard.JoinStateful: %w", err)
	}
	m := &Stateful[S]{Member: newMember(ctx, backend), lifecycle: lifecycle}
	m.work = m.keepLoaded
	m.loads = true
	if err := m.join(ctx, backend, cfg); err != nil {
		return nil, err
	}
	return m, nil
}

// keepLoaded is the member's Work. A reload has no backoff, because the requests in between may succeed.
func (m *Stateful[S]) keepLoaded(ctx context.Context, shard int, t *ownership.Tenure) error {
	for reloaded := false; ; reloaded = true {
		discarded, err := m.serveState(ctx, shard, t, reloaded)
		if err != nil || ctx.Err() != nil {
			return err
		}
		if errors.Is(discarded, ErrReload) {
			m.reportFailure(t, m.health.Failed(shard, time.Now(), discarded), discarded)
		}
		m.health.Idle(ctx, t, time.After(reloadDelay))
		if ctx.Err() != nil {
			return nil
		}
	}
}

// serveState loads one state and serves it until held ends, a request discards it, or Work fails.
func (m *Stateful[S]) serveState(held context.Context, shard int, t *ownership.Tenure, reloaded bool) (discarded, err error) {
	ctx, discard := context.WithCancelCause(held)
	defer discard(nil)
	m.health.Loading(shard)
	state, err := m.lifecycle.Load(ctx, shard, t)
	if err != nil {
		return nil, fmt.Errorf("loading: %w", err)
	}
	unloaded := m.limitUnloading(held, ctx, shard)
	defer unloaded()
	defer m.unload(shard, t, state)
	m.health.Loaded(shard)
	guard := writeguard.New(m.timing.Drain, discard)
	scope := m.newRequestScope(held, ctx, shard, t, m.lifecycle.Unload != nil)
	defer m.states.close(m.states.open(scope, loaded[S]{state, guard}))
	defer discard(nil)
	if m.lifecycle.Work != nil {
		err = m.lifecycle.Work(ctx, shard, state)
	}
	if err != nil && ctx.Err() == nil {
		return nil, err
	}
	if !reloaded && ctx.Err() == nil { // After a reload, only the next requests show whether the shard has recovered.
		m.health.Succeeded(shard)
	}
	m.health.Idle(ctx, t, nil)
	return context.Cause(ctx), nil
}

// limitUnloading bounds the wait for a state that is discarded while its tenure continues, as a move would. After
// Timing.Drain, work that still runs counts as stalled.
func (m *Stateful[S]) limitUnloading(held, state context.Context, shard int) (unloaded func()) {
	discarded := sync.OnceFunc(func() {
		if held.Err() == nil {
			m.health.Discarded(shard)
		}
	})
	context.AfterFunc(state, discarded)
	return func() {
		discarded()
		m.health.Unloaded(shard)
	}
}

func (m *Stateful[S]) unload(shard int, t *ownership.Tenure, state S) {
	if m.lifecycle.Unload == nil {
		return
	}
	err := usercode.Call(func() error { return m.lifecycle.Unload(ctxutil.WithValues(t.CommitContext(), m.values), shard, state) })
	if err != nil {
		m.reportFailure(t, 1, fmt.Errorf("unloading: %w", err))
	}
}

// Do calls f with the state of a shard that this member owns, and returns f's error. Calls for one shard run concurrently.
// A move waits for f, for up to Timing.Drain. With Lifecycle.Unload, it cancels f after two thirds of that, to leave time for the flush.
// The context of f also ends with ctx, or when the tenure can no longer commit.
// A stream must end sooner, so run it under [UntilMove]. Any other f counts as a failure of the shard once it has run for Timing.Stall, if that is set.
//
// While the shard is loading, failing, moving or unowned, Do waits. Without calling f, it returns a *[NotOwnerError] once
// another member owns the shard, and an [ErrUnavailable] if ctx ends or the member closes first.
//
// The state is discarded, and later requests get a newly loaded one, in these cases:
//
//   - f returns an [ErrReload], or panics. The panic continues in the caller.
//   - f returns the error of a write that may have taken effect: ownership.ErrUnknown or cassandra.ErrNotVisible.
//   - f returns the error of a writer that needs a new takeover, such as fence.ErrStale or cassandra.ErrRival.
//   - A fenced write under the context of f fails in one of those ways, and f returns without settling it. A definite
//     verdict from Settle, or from a repeat with the same operation id, settles it.
//
// Until such a write is settled, the fenced writes of other requests wait, for up to Timing.Drain. Once the state is
// discarded they are NotApplied, and the running requests have Timing.Drain to return. This covers only writes under the
// context of f, or one derived from it. Use [Stateful.DoKey] for other writes, and return their errors.
func (m *Stateful[S]) Do(ctx context.Context, shard int, f func(ctx context.Context, state S) error) error {
	if err := m.checkCall(ctx, shard); err != nil {
		return err
	}
	if f == nil {
		return errNilRequest
	}
	s, err := m.await(ctx, shard)
	if err != nil {
		return err
	}
	return runRequest(ctx, s, nil, f)
}

// runRequest runs a request that was admitted, and discards the state if the request leaves it in doubt.
func runRequest[S any](ctx context.Context, s *openShard[loaded[S]], key *string, f func(context.Context, S) error) error {
	return s.run(ctx, key, func(ctx context.Context, l loaded[S]) (err error) {
		ctx, request := l.guard.Begin(ctx)
		defer request.End()
		returned := false
		defer func() {
			if !returned {
				l.guard.Discard(errRequestPanicked)
			} else if errors.Is(err, ErrReload) || writeguard.NeedsReload(err) {
				l.guard.Discard(err)
			}
		}()
		err = f(ctx, l.state)
		returned = true
		return err
	})
}

// await admits one request. It looks before it subscribes to changes, because a subscription makes the view poll sooner.
func (m *Stateful[S]) await(ctx context.Context, shard int) (*openShard[loaded[S]], error) {
	var routes, opened <-chan struct{}
	for {
		if s := m.states.enter(shard); s != nil {
			return s, nil
		}
		if route := m.otherOwner(ctx, shard); route.Token.Valid() {
			return nil, &NotOwnerError{Set: m.name, Shard: shard, Route: route}
		}
		if opened != nil {
			if err := m.awaitChange(ctx, shard, routes, opened); err != nil {
				return nil, err
			}
		}
		routes = m.view.NextChange()
		opened = m.states.nextOpen()
	}
}
