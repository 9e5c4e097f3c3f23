package lease

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/base/retry"
)

// inboxLogLength is short, because a waiter reads the logs of all its holders at each poll.
const inboxLogLength = 16

// notifier keeps a session's release log in the inboxes of its subscribers; see inbox.go.
type notifier struct {
	mu          sync.Mutex
	subscribers map[string]*subscriber // by the name of the inbox
}

type subscriber struct {
	publisher *hint.Publisher
	stop      context.CancelFunc
	stopped   context.Context // ends with stop
	working   atomic.Bool     // the last write succeeded
}

// start follows the session's subscribers until the session ends.
func (n *notifier) start(s *session) {
	if s.o.hints != nil {
		s.o.goroutines.Go(func() { n.run(s) })
	}
}

func (n *notifier) run(s *session) {
	o := s.o
	ctx, cancel := context.WithCancel(o.background)
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.over:
			n.flush() // withdraws the logs
			return
		case <-time.After(retry.Jitter(2 * o.timing.RenewEvery)):
		}
		if !s.hasGrants() && !n.hasSubscribers() {
			continue
		}
		if s.renewalOverdue() { // The store may be overloaded, and the renewal matters more.
			continue
		}
		if names, ok := readSubscribers(ctx, s); ok {
			n.setSubscribers(ctx, s, names)
		}
	}
}

func (n *notifier) hasSubscribers() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.subscribers) > 0
}

func readSubscribers(ctx context.Context, s *session) (names []string, ok bool) {
	o := s.o
	scope := hint.SubscribersScope(s.id.String())
	ok = o.tickets.available() && o.tickets.send(ctx, scope, func(ctx context.Context) (err error) {
		names, err = hint.Subscribers(ctx, o.hints, s.id.String())
		return err
	})
	return names, ok
}

// setSubscribers starts and stops publishers. A subscriber that is dropped polls the holder again when its copy has expired.
func (n *notifier) setSubscribers(ctx context.Context, s *session, names []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.subscribers == nil {
		n.subscribers = map[string]*subscriber{}
	}
	maps.DeleteFunc(n.subscribers, func(name string, sub *subscriber) bool {
		if slices.Contains(names, name) {
			return false
		}
		sub.stop()
		return true
	})
	for _, name := range names {
		if n.subscribers[name] == nil {
			n.subscribers[name] = newSubscriber(ctx, s, name)
		}
	}
}

func newSubscriber(ctx context.Context, s *session, name string) *subscriber {
	o := s.o
	h := hint.Hint{Scope: hint.InboxScope(name), Key: s.id.String(), TTL: o.timing.TTL}
	sub := &subscriber{}
	sub.publisher = hint.NewPublisher(o.hints, h, o.timing.RequestTimeout, func() string {
		safe, _, over := s.deadlines()
		if over != nil || !o.clock.Now().Before(safe) { // the waiter has to watch the session itself
			return ""
		}
		return s.releaseLog.encodeLast(inboxLogLength)
	})
	sub.working.Store(true)
	sub.publisher.Changed()
	sub.stopped, sub.stop = context.WithCancel(ctx)
	o.goroutines.Go(func() { sub.publisher.Run(sub.stopped, func(err error) { sub.working.Store(err == nil) }) })
	return sub
}

// flush writes the log to every inbox and waits for that, like releaseLogWriter.add.
func (n *notifier) flush() {
	var writes sync.WaitGroup
	n.mu.Lock()
	for _, sub := range n.subscribers {
		if sub.working.Load() {
			writes.Go(func() { _ = sub.publisher.Flush(sub.stopped) }) // the publisher retries
		}
	}
	n.mu.Unlock()
	writes.Wait()
}
