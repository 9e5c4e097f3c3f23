package lease

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/ownership"
)

// hintGrace is how long a call that could go on without the queue waits for a hint request, at least.
const hintGrace = 250 * time.Millisecond

// ticketStore reads and writes tickets behind a circuit breaker. After a request has failed, the process ignores all queues
// until a probe in the background succeeds. So a missing table, a missing permission or an outage delays no further call.
type ticketStore struct {
	o *Ownership

	mu        sync.Mutex
	latency   time.Duration // of the last read that succeeded
	down      bool
	probing   bool
	scope     string // of the request that failed
	cause     error  // of that failure; nil once it is reported
	nextProbe time.Time
	recovered time.Time
	backoff   retry.Backoff
	ending    map[chan struct{}]struct{} // one for each call of end that is still writing
}

func newTicketStore(o *Ownership) *ticketStore {
	return &ticketStore{
		o:       o,
		backoff: retry.Backoff{Min: 50 * time.Millisecond, Max: 8 * time.Second},
		ending:  map[chan struct{}]struct{}{},
	}
}

// available reports whether queues are in use, and starts a probe if one is due.
func (s *ticketStore) available() bool {
	if s.o.hints == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down && !s.probing && !s.o.clock.Now().Before(s.nextProbe) {
		s.probing = true
		scope := s.scope
		s.o.goroutines.Go(func() { s.probe(scope) })
	}
	return !s.down
}

// grace returns how long a call waits for a read before it treats the read as failed. A store that is only slow gets more time.
func (s *ticketStore) grace() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(hintGrace, 2*s.latency)
}

// trip opens the circuit breaker.
func (s *ticketStore) trip(scope string, cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down {
		return
	}
	now := s.o.clock.Now()
	if now.Sub(s.recovered) > s.backoff.Max { // otherwise the same fault has probably come back
		s.backoff.Reset()
	}
	s.down = true
	s.scope = scope
	s.cause = cause
	s.nextProbe = now.Add(s.backoff.Next())
}

// reportDown tells the hooks, once for each outage, that a waiter has no queue. A process that never waits reports nothing.
func (s *ticketStore) reportDown(resource string) {
	s.mu.Lock()
	cause := s.cause
	s.cause = nil
	s.mu.Unlock()
	if cause == nil {
		return
	}
	err := fmt.Errorf("the queue is unavailable, so waiters are served in no particular order: %w", cause)
	e := ownership.TroubleEvent{Kind: ownership.TroubleOutage, Resource: resource, Owner: s.o.owner, Attempt: 1, Err: err}
	hookutil.Report(s.o.hooks, e)
}

// probe writes and reads, because a role can have one permission without the other.
func (s *ticketStore) probe(scope string) {
	ctx, cancel := s.o.request(s.o.background)
	defer cancel()
	err := s.o.hints.PutHint(ctx, hint.Hint{Scope: scope, Key: "probe", Version: time.Now().UnixMicro(), TTL: time.Second})
	if err == nil {
		_, err = s.timedRead(ctx, scope)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.probing = false
	if err != nil {
		s.nextProbe = s.o.clock.Now().Add(s.backoff.Next())
		return
	}
	s.down = false
	s.cause = nil
	s.recovered = s.o.clock.Now()
}

// send runs one request, and reports whether it succeeded.
func (s *ticketStore) send(ctx context.Context, scope string, request func(context.Context) error) bool {
	rctx, cancel := s.o.request(ctx)
	defer cancel()
	err := request(rctx)
	if err != nil && ctx.Err() == nil {
		s.trip(scope, err)
	}
	return err == nil
}

func (s *ticketStore) timedRead(ctx context.Context, scope string) (map[string]string, error) {
	began := s.o.clock.Now()
	values, err := s.o.hints.Hints(ctx, scope)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latency = s.o.clock.Now().Sub(began)
	return values, nil
}

// read returns false if the request fails or queues are unavailable.
func (s *ticketStore) read(ctx context.Context, resource string) (q queue, ok bool) {
	if !s.available() {
		return queue{}, false
	}
	ok = s.send(ctx, queueScope(resource), func(ctx context.Context) error {
		values, err := s.timedRead(ctx, queueScope(resource))
		q = decodeQueue(values)
		return err
	})
	return q, ok
}

func (s *ticketStore) write(ctx context.Context, resource string, t ticket) bool {
	h := hint.Hint{Scope: queueScope(resource), Key: strconv.Itoa(t.slot), Value: t.encode(), Version: t.Version, TTL: t.TTL}
	return s.send(ctx, h.Scope, func(ctx context.Context) error { return s.o.hints.PutHint(ctx, h) })
}

// end writes ended or deducted tickets in the background. It does not retry: a ticket that stays is skipped like a dead waiter's.
func (s *ticketStore) end(resource string, tickets []ticket) {
	if len(tickets) == 0 {
		return
	}
	done := make(chan struct{})
	s.mu.Lock()
	s.ending[done] = struct{}{}
	s.mu.Unlock()
	s.o.goroutines.Go(func() {
		for batch := range slices.Chunk(tickets, concurrency) {
			var writes sync.WaitGroup
			for _, t := range batch {
				writes.Go(func() { s.write(s.o.background, resource, t) })
			}
			writes.Wait()
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.ending, done)
		close(done)
	})
}

// flush waits for the writes of end, as long as one of them finishes in each hintGrace.
func (s *ticketStore) flush(ctx context.Context) {
	for done := s.anyEnding(); done != nil; done = s.anyEnding() {
		select {
		case <-done:
		case <-time.After(hintGrace):
			return
		case <-ctx.Done():
			return
		}
	}
}

// anyEnding returns nil if there is no write to wait for.
func (s *ticketStore) anyEnding() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down {
		return nil
	}
	for done := range s.ending {
		return done
	}
	return nil
}
