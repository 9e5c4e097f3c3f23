// Package storewatch lets the fences report whether their storage responds. A fence retries an outage without returning, so the
// work would otherwise hang without ever failing.
//
// The reports go to the [Watcher] of a shard, and to the [Monitor] of a leader or job. A call finds both in its context. Without
// them, the functions do nothing.
package storewatch

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/internal/base/wake"
)

// Watcher receives the results of the calls of one shard.
type Watcher func(answered bool)

type watcherKey struct{}

// With returns the context for the calls that w watches.
func With(ctx context.Context, w Watcher) context.Context {
	return context.WithValue(ctx, watcherKey{}, w)
}

func watcherOf(ctx context.Context) Watcher {
	if ctx == nil { // The fence refuses the call.
		return nil
	}
	w, _ := ctx.Value(watcherKey{}).(Watcher)
	return w
}

// Answered tells the Watcher that the storage has completed a call.
func Answered(ctx context.Context) {
	if w := watcherOf(ctx); w != nil {
		w(true)
	}
}

// Unanswered tells the Watcher that an attempt has met an outage.
func Unanswered(ctx context.Context) {
	if w := watcherOf(ctx); w != nil {
		w(false)
	}
}

// Wait is for a call that should be quick, and whose attempts run under another context. It tells the Watcher that the call is
// unanswered each second, and if ctx ends during it.
//
// The returned function stops these reports, and is idempotent. Call it before [Answered]. Otherwise the timer can report the call
// as unanswered after it has succeeded.
func Wait(ctx context.Context) (end func()) {
	w := watcherOf(ctx)
	if w == nil || wake.IsClosed(ctx.Done()) {
		return func() {}
	}
	stop := wake.Every(time.Second, time.Second, func() { w(false) })
	return func() {
		stop()
		if wake.IsClosed(ctx.Done()) {
			w(false)
		}
	}
}
