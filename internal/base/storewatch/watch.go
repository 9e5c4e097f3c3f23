package storewatch

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/base/wake"
)

// LongWait is when a call without an error is first reported. It is reported again whenever its wait has doubled.
const LongWait = time.Minute

// Watch checks a fence's call for the Monitor of ctx: each second, and if it ends after the deadline of ctx. location names the fence.
func Watch(ctx context.Context, server *Server, location string) (end func()) {
	m := MonitorOf(ctx)
	if m == nil {
		return func() {}
	}
	began := time.Now()
	reportAfter := LongWait
	stop := wake.Every(time.Second, time.Second, func() {
		failing := m.Check(server, began)
		if waited := time.Since(began); !failing && waited >= reportAfter {
			reportAfter = 2 * waited
			err := fmt.Errorf("%s: a call has not returned; it is slow, or waits for a lock, a connection pool or a quota", location)
			m.mu.Lock()
			m.unlockAndCall(func() { m.callbacks.OnWait(waited, err) })
		}
	})
	return func() {
		stop()
		if TimedOut(ctx) {
			m.Check(server, began)
		}
	}
}

// WatchWithoutProbe is Watch for a fence that cannot probe its server. Calls with short deadlines would end before any attempt has
// failed. So a timeout counts as a failed attempt, unless the call may have waited behind an earlier one.
func WatchWithoutProbe(ctx context.Context, server *Server, location string) (end func()) {
	if MonitorOf(ctx) == nil {
		return func() {}
	}
	began := time.Now()
	leave := server.enter()
	endWatch := Watch(ctx, server, location)
	return func() {
		if wasFirst := leave(); wasFirst && TimedOut(ctx) {
			server.Failed(began, fmt.Errorf("%s: no answer before the call's deadline", location))
		}
		endWatch()
	}
}

// TimedOut reports whether the deadline of ctx has ended it.
func TimedOut(ctx context.Context) bool { return errors.Is(ctx.Err(), context.DeadlineExceeded) }
