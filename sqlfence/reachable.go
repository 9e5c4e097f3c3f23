package sqlfence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/drivers/sqlcode"
)

// A statement without an answer can be slow, can wait in a pool, in a proxy or for a lock, or can have lost its network. Only the last
// is a failure of a leader or job, and only a new connection shows it. So a Fence probes its database while a call waits. An answer
// ends the outage, a failure to connect begins one, and any other wait of the probe shows nothing.
const (
	firstProbe    = 3 * time.Second
	probeInterval = 5 * time.Second
	pingTimeout   = time.Second
	// probeConnectTimeout is so long that a slow login is no failure.
	probeConnectTimeout = storewatch.Limit + time.Second
)

// watch lets the monitor of a leader or job see the errors and the waits of a call.
func (w *Writer) watch(ctx context.Context) (end func()) {
	if storewatch.MonitorOf(ctx) == nil {
		return func() {}
	}
	probe := func() { w.f.startProbe(ctx) }
	stopProbes := wake.Every(firstProbe, probeInterval, probe)
	stopWatching := storewatch.Watch(ctx, &w.f.server, w.location())
	return func() {
		stopWatching()
		stopProbes()
		if storewatch.TimedOut(ctx) {
			probe()
		}
	}
}

// startProbe does nothing while a probe runs. The probe belongs to the work, because its calls may have shorter deadlines.
func (f *Fence) startProbe(ctx context.Context) {
	if f.cfg.Dialect == SQLite {
		return
	}
	storewatch.MonitorOf(ctx).Go(func(ctx context.Context) {
		if !f.probing.CompareAndSwap(false, true) {
			return
		}
		defer f.probing.Store(false)
		if f.probe(ctx) {
			f.server.Disprove(errConnecting)
		}
	})
}

// probe reports whether the database or its proxy has answered. It records a failure to connect.
func (f *Fence) probe(ctx context.Context) (answered bool) {
	address := f.pgxAddress.Load()
	if address == nil && f.pingIdleConnections(ctx) {
		return true
	}
	began := time.Now()
	work := ctx
	ctx, cancel := context.WithTimeoutCause(ctx, probeConnectTimeout, errTimeout)
	defer cancel()
	var err error
	switch {
	case address != nil:
		err = address.greet(ctx)
		if err != nil && f.ping(work) { // The pool has another address, or the server only accepts no further connection.
			return true
		}
		f.recordConnectError(ctx, began, err)
	case f.wouldConnect():
		err = await(ctx, f.connectOnce)
		if err == errIgnoredContext {
			f.recordConnectError(ctx, began, err)
		}
	default:
		return false
	}
	return err == nil || isServerError(err)
}

// pingIdleConnections stops at the first answer. A failed ping closes its connection, so that the pool connects afterwards.
func (f *Fence) pingIdleConnections(ctx context.Context) (answered bool) {
	for left := f.db.Stats().Idle; left > 0 && !answered; left-- {
		answered = f.ping(ctx)
	}
	return answered
}

func (f *Fence) ping(ctx context.Context) (answered bool) {
	ctx, cancel := context.WithTimeout(ctx, max(pingTimeout, f.shortestTimeout()))
	defer cancel()
	return await(ctx, f.db.PingContext) == nil
}

// connectOnce does not keep the connection. The next probe would ping it, and lib/pq leaves an unanswered ping in a proxy's queue.
func (f *Fence) connectOnce(ctx context.Context) error {
	conn, err := f.conn(ctx)
	if err == nil {
		discard(conn)
	}
	return err
}

// await returns soon after ctx has ended, even if call does not. lib/pq ignores the context during a login or a ping.
func await(ctx context.Context, call func(context.Context) error) error {
	extended, stop := withGrace(ctx)
	defer stop()
	result := make(chan error, 1)
	go func() { result <- call(ctx) }()
	select {
	case err := <-result:
		return err
	case <-extended.Done():
		return errIgnoredContext
	}
}

// conn takes a connection from the pool, and records a failure to connect.
//
// A pool that is waited for returns the context's own error, also one inside the driver, such as pgxpool. The drivers add to that error
// if it interrupts a dial or a login, except that MySQL's does not during the login.
func (f *Fence) conn(ctx context.Context) (*sql.Conn, error) {
	began := time.Now()
	connects := f.wouldConnect()
	conn, err := f.db.Conn(ctx)
	waited := err == ctx.Err() && !(connects && f.cfg.Dialect == MySQL)
	if !waited && !isServerError(err) {
		f.recordConnectError(ctx, began, err)
	}
	return conn, err
}

// wouldConnect reports whether the pool has no idle connection, and may open one.
func (f *Fence) wouldConnect() bool {
	stats := f.db.Stats()
	return stats.Idle == 0 && (stats.MaxOpenConnections == 0 || stats.InUse < stats.MaxOpenConnections)
}

// recordConnectError ignores nil, and an attempt that the caller has ended.
func (f *Fence) recordConnectError(ctx context.Context, began time.Time, err error) {
	if err != nil && (ctx.Err() == nil || context.Cause(ctx) == errTimeout) {
		f.server.Failed(began, fmt.Errorf("%w: %w", errConnecting, err))
	}
}

func isServerError(err error) bool { return sqlcode.State(err) != "" || sqlcode.MySQL(err) != 0 }

// isWait reports whether a retried error only shows a wait: for a lock, a pool, a proxy or a replica.
func isWait(err error) bool {
	return errors.Is(err, errTimeout) || errors.Is(err, errUnreplicated) || sqlcode.Conflict(err) || isStatementTimeout(err)
}
