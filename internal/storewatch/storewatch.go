// Package storewatch lets the fences tell a shard's supervisor whether their storage responds. A fence retries an outage without
// returning, so the shard's work and requests would otherwise hang without ever failing.
//
// A call finds its watcher in its context. Without one, the functions do nothing.
package storewatch

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/internal/wake"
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

// Answered reports that the storage has completed a call.
func Answered(ctx context.Context) {
	if w := watcherOf(ctx); w != nil {
		w(true)
	}
}

// Unanswered reports that an attempt has met an outage.
func Unanswered(ctx context.Context) {
	if w := watcherOf(ctx); w != nil {
		w(false)
	}
}

// Wait is for a call that should be quick, and whose attempts run under another context. It reports the call as unanswered each
// second, and if ctx ends during it. Call end when the call returns.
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
