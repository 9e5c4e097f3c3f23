package sinkctl

import (
	"context"
	"reflect"
	"sync"
	"time"
)

const (
	monitorInterval = time.Second
	// verifyInterval is how often the status in the claims log is compared with the one that was published.
	verifyInterval = 10 * time.Second
)

// Monitor publishes the status until ctx ends, and a last time when stop is called. It calls prepare before each check.
// Correctness does not depend on the status, so Monitor runs in the background and leaves failures to its next attempt.
func (o *Owner) Monitor(ctx context.Context, prepare func()) (stop func()) {
	return Repeat(ctx, o.changed, func(last bool) {
		prepare()
		o.publishStatus(ctx, last)
	})
}

// Repeat calls f in the background until ctx ends: at once, every second, when changed is notified, and a last time in stop.
func Repeat(ctx context.Context, changed <-chan struct{}, f func(last bool)) (stop func()) {
	stopping := make(chan struct{})
	var loop sync.WaitGroup
	loop.Go(func() {
		tick := time.Tick(monitorInterval)
		for last := false; ctx.Err() == nil; {
			f(last)
			if last {
				return
			}
			select {
			case <-tick:
			case <-changed:
			case <-stopping:
				last = true
			}
		}
	})
	return func() {
		close(stopping)
		loop.Wait()
	}
}

// publishStatus includes the progress of a running partition only in the last status of a monitor.
func (o *Owner) publishStatus(ctx context.Context, last bool) {
	if time.Since(o.verified) >= verifyInterval { // a former owner's late write may have replaced it, or the log may be new
		o.published = StatusOf(o.Log, o.name())
		o.verified = time.Now()
	}
	status := o.status()
	if status.State == "" || o.published != nil && sameStatus(*o.published, status, last) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	o.published = nil // after an error it is unknown
	if Publish(ctx, o.Log, o.name(), status) == nil {
		o.published = &status
		o.verified = time.Now()
	}
}

func sameStatus(was, is Status, exactly bool) bool {
	was.Version = is.Version
	if !exactly && is.State == Running && is.Since.IsZero() && was.Position != nil && is.Position != nil && was.Position.Next < is.Position.Next && !isFirstCommit(was) {
		advanced := *was.Position
		advanced.Next = is.Position.Next
		was.Position = &advanced
	}
	return reflect.DeepEqual(was, is)
}

// isFirstCommit reports whether progress after this status must be published. A later owner then knows that a missing offset
// has expired.
func isFirstCommit(was Status) bool { return was.Worker && was.Position.Next == 0 }
