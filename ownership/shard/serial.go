package shard

import (
	"context"
	"fmt"

	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/ownership"
)

// turnKey marks the context of a function that has a turn. Its value is a channel that is closed when the function has returned.
type turnKey struct{ table *turnTable }

// DoKey is [Stateful.Do] for the shard of key, with one call at a time for each key. Prefer it for requests that write.
//
//  1. Calls for one key run in their order of arrival. A call gets the state only in its turn.
//  2. Once f runs, neither the cancellation nor the deadline of ctx reaches it, so a caller that leaves cannot interrupt a
//     write. The context of f keeps the values of ctx, and ends when the tenure can no longer commit, or Timing.Drain
//     after the state was discarded.
//  3. If f discards the state, as described for Do, the next call for the key gets a newly loaded one.
//
// Calls for different keys run concurrently, even in one shard. Whatever they share in the state, such as a map, needs a
// lock, and they must not write the same stored rows. Calls of Do take no turn.
//
// If ctx ends or the member closes before f runs, DoKey returns an [ErrUnavailable]. f must not call DoKey, because two
// calls could wait for each other. With the context of f, such a call returns an [ownership.ErrInvalid].
func (m *Stateful[S]) DoKey(ctx context.Context, key string, f func(ctx context.Context, state S) error) error {
	shard := m.ShardOf(key)
	if err := m.checkCall(ctx, shard); err != nil {
		return err
	}
	if f == nil {
		return errNilRequest
	}
	if returned, ok := ctx.Value(turnKey{&m.turns}).(chan struct{}); ok && !wake.IsClosed(returned) {
		return ownership.Invalid("key", fmt.Sprintf("%.80q", key), "must not be passed to DoKey inside another DoKey",
			"make the second call after the first has returned")
	}
	turn, leave := m.turns.join(key)
	defer leave()
	if err := m.awaitTurn(ctx, shard, key, turn); err != nil {
		return err
	}
	s, err := m.await(ctx, shard)
	if err != nil {
		return err
	}
	returned := make(chan struct{})
	defer close(returned)
	ctx = context.WithValue(ctx, turnKey{&m.turns}, returned)
	return runRequest(context.WithoutCancel(ctx), s, &key, f)
}

// awaitTurn returns an error if ctx has ended, even if the turn has come, because f could not see that. It also ends when
// another member owns the shard, because the call that has the turn may hang.
func (m *Stateful[S]) awaitTurn(ctx context.Context, shard int, key string, turn <-chan struct{}) error {
	for !wake.IsClosed(turn) && ctx.Err() == nil && m.closing.Err() == nil {
		var routes <-chan struct{}
		changed, open := m.states.nextChange(shard)
		if !open { // A subscription makes the view poll sooner, so the calls of an open shard make none.
			routes = m.view.NextChange()
			if route := m.otherOwner(ctx, shard); route.Token.Valid() {
				return &NotOwnerError{Set: m.name, Shard: shard, Route: route}
			}
		}
		select {
		case <-turn:
		case <-changed:
		case <-routes:
		case <-ctx.Done():
		case <-m.closing.Done():
		}
	}
	cause := context.Cause(ctx)
	if cause == nil && !wake.IsClosed(turn) {
		cause = ownership.ErrClosed
	}
	if cause != nil {
		return fmt.Errorf("%w: waiting for the turn of key %.80q in %s: %w", ErrUnavailable, key, m.name, cause)
	}
	return nil
}
