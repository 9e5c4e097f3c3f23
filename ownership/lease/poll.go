package lease

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/retry"
)

// pollers runs one goroutine per holder that this process waits for. It reads the holder's session and release log on
// behalf of every Acquire and Watch.
type pollers struct {
	mu           sync.Mutex
	bySession    map[ID]*poller
	pollingInbox bool // pollInbox runs
}

type poller struct {
	session ID
	stop    context.CancelFunc

	// Guarded by pollers.mu.
	waiters    map[*waiter]struct{}
	seen       int // the highest count of the holder's release log
	subscribed bool
	inboxText  string     // the holder's entry in the inbox, as last read
	inboxLog   releaseLog // inboxText, decoded
	notified   bool       // inboxLog is valid, so the holder is alive and reports its releases
}

// waiter tells one Acquire or Watch when to read its resource's row again.
type waiter struct {
	o        *Ownership
	resource string
	wake     chan struct{}
	failed   chan error  // receives failed reads of the session; nil for Acquire, which just keeps waiting
	poller   *poller     // nil while the resource has no holder
	next     atomic.Bool // the waiter is an Acquire at the front of the queue

	// Guarded by pollers.mu.
	alive   bool // the holder's session, as last read
	covered bool // the poller reads the holder's release log
	synced  bool // the row was last read while covered, so the log shows any later release
}

func (o *Ownership) newWaiter(resource string) *waiter {
	return &waiter{o: o, resource: resource, wake: make(chan struct{}, 1)}
}

// follow subscribes to a holder's session, or only unsubscribes if the id is zero. A caller that subscribes must be
// inside Ownership.enter, so that Close waits for the poller.
func (w *waiter) follow(session ID, alive bool) {
	o, ps := w.o, &w.o.pollers
	ps.mu.Lock()
	defer ps.mu.Unlock()
	w.alive = alive
	if p := w.poller; p != nil {
		if p.session == session {
			return
		}
		if delete(p.waiters, w); len(p.waiters) == 0 {
			p.stop()
			delete(ps.bySession, p.session)
		}
	}
	w.poller, w.covered, w.synced = ps.bySession[session], false, false
	if session.IsZero() {
		return
	}
	if w.poller == nil {
		ctx, stop := context.WithCancel(o.closing)
		p := &poller{session: session, waiters: map[*waiter]struct{}{}, stop: stop}
		w.poller, ps.bySession[session] = p, p
		o.goroutines.Go(func() { p.run(ctx, o) })
	}
	w.poller.waiters[w] = struct{}{}
}

func (w *waiter) watches() bool { return w.failed != nil }

func (w *waiter) close() { w.follow(ID{}, false) }

// wait returns when the row is due to be read, at the latest after limit, and reports whether the holder's session is
// alive. A synced waiter still reads its row every AuditEvery, in case a hint was lost.
func (w *waiter) wait(ctx context.Context, limit time.Duration) (alive bool, err error) {
	mu, interval := &w.o.pollers.mu, w.o.cfg.PollEvery
	mu.Lock()
	if w.synced {
		interval = max(interval, w.o.cfg.AuditEvery)
	}
	mu.Unlock()
	select {
	case <-ctx.Done():
		return false, context.Cause(ctx)
	case err := <-w.failed:
		return false, err
	case <-w.wake:
	case <-time.After(min(limit, retry.Jitter(interval))):
	}
	mu.Lock()
	defer mu.Unlock()
	w.synced = w.covered
	return w.alive, nil
}

// holderAlive returns what the last read of the holder's session showed.
func (w *waiter) holderAlive() bool {
	w.o.pollers.mu.Lock()
	defer w.o.pollers.mu.Unlock()
	return w.alive
}

// readFailed makes the next wait a short one.
func (w *waiter) readFailed() {
	w.o.pollers.mu.Lock()
	defer w.o.pollers.mu.Unlock()
	w.synced = false
}

func (w *waiter) notify() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// maxLogFailures is how many reads of a release log may fail in a row before the waiters poll their rows. One failure
// must not multiply the load on a slow store.
const maxLogFailures = 3

// logPollEvery is a little below PollEvery, to make up for the log's extra write and read in a handover.
func (o *Ownership) logPollEvery() time.Duration { return o.cfg.PollEvery * 7 / 8 }

func (o *Ownership) sessionPollEvery() time.Duration { return max(o.cfg.PollEvery, o.timing.TTL/8) }

func (p *poller) run(ctx context.Context, o *Ownership) {
	nextSession := o.clock.Now().Add(retry.Jitter(o.sessionPollEvery()))
	nextSubscription := o.clock.Now().Add(2 * o.sessionPollEvery()) // a short wait is not worth one
	tryLog := true
	failures := 0
	for retry.Sleep(ctx, retry.Jitter(o.logPollEvery())) == nil {
		if !o.clock.Now().Before(nextSubscription) && p.subscribe(ctx, o) {
			nextSubscription = o.clock.Now().Add(retry.Jitter(subscriptionTTL / 2))
		}
		notified, watched := p.state(o)
		// A Watch must show a forced revocation before the holder has learnt of it.
		if (!notified || watched) && !o.clock.Now().Before(nextSession) {
			p.readSession(ctx, o)
			nextSession = o.clock.Now().Add(retry.Jitter(o.sessionPollEvery()))
			tryLog = true
		} else if !notified && p.expectsEarlyEnd(o) {
			p.readSession(ctx, o)
		}
		if notified || o.hints == nil || !tryLog || !p.needsLog(o) {
			continue
		}
		log, found, err := o.readReleaseLog(ctx, p.session)
		if err == nil {
			failures = 0
		} else if failures++; failures < maxLogFailures {
			continue
		}
		o.pollers.mu.Lock()
		p.deliver(log, found)
		o.pollers.mu.Unlock()
		tryLog = found
	}
}

// state reports whether the holder's log is in the inbox, and whether any waiter is a Watch.
func (p *poller) state(o *Ownership) (notified, watched bool) {
	p.each(o, func(w *waiter) {
		notified = p.notified
		watched = watched || w.watches()
	})
	return notified, watched
}

// deliver wakes the waiters whose resources the log may list, or all that relied on it if it was not found. The caller
// holds pollers.mu.
func (p *poller) deliver(log releaseLog, found bool) {
	for w := range p.waiters {
		w.covered = found && w.alive // another process may claim a dead holder's rows without a release
		if w.synced && (!w.covered || log.mayHaveReleased(w.resource, p.seen)) {
			w.notify()
		}
	}
	p.seen = max(p.seen, log.Count)
}

// needsLog is false for a single waiter that polls its row, which costs the same as polling the log.
func (p *poller) needsLog(o *Ownership) (needed bool) {
	p.each(o, func(w *waiter) { needed = w.covered || len(p.waiters) > 1 })
	return needed
}

func (p *poller) readSession(ctx context.Context, o *Ownership) {
	ctx, cancel := o.request(ctx)
	defer cancel()
	s, err := o.store.PeekSession(ctx, p.session)
	p.each(o, func(w *waiter) {
		alive := s.Alive() && (!s.Permanent || w.watches()) // the attempt of an Acquire ends a permanent session
		if err != nil {
			select {
			case w.failed <- ctxutil.CauseOr(o.closing, err):
			default:
			}
		} else if w.alive != alive {
			w.alive, w.covered = alive, false
			w.notify()
		}
	})
}

func (p *poller) each(o *Ownership, f func(*waiter)) {
	o.pollers.mu.Lock()
	defer o.pollers.mu.Unlock()
	for w := range p.waiters {
		f(w)
	}
}
