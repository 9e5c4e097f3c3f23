package cqlclient

import (
	"context"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
)

// SharedRead lets concurrent callers share one read of a node's own state, such as its schema version. The zero value is ready. It
// starts no goroutine, and follows these rules:
//
//  1. A caller shares only a read that begins after its call, so the result is as recent as that of its own read.
//  2. It shares only the answer of the node that coordinates its own route.
//  3. The first caller sends the read, once the previous one has ended or has run for maxSharingDelay. A lone caller never waits.
//  4. A failure is not shared, because it may be that caller's alone. The others then send their own reads.
type SharedRead[T any] struct {
	mu     sync.Mutex
	latest map[coordinator]*readRound[T]
}

// maxSharingDelay bounds what a caller loses to a distant node or a lost response.
const maxSharingDelay = 50 * time.Millisecond

// readRound is one read and its result.
type readRound[T any] struct {
	began time.Time     // zero until the read is sent; guarded by SharedRead.mu
	done  chan struct{} // closed once the fields below are set
	value T
	host  string // empty after a failure
}

// NodeRead reads from the coordinator of a route. It also returns the id of the node that has answered.
type NodeRead[T any] func(context.Context) (value T, host string, err error)

// Do returns the result of read, or of an equal read by another caller. No caller may modify that result.
func (s *SharedRead[T]) Do(ctx context.Context, c *Client, route Route, read NodeRead[T]) (T, error) {
	round, previous, isFirst := s.join(c.coordinatorOf(ctx, route))
	if isFirst {
		return s.send(ctx, round, previous, read)
	}
	select {
	case <-round.done:
		if round.host != "" && round.host == c.coordinatorOf(ctx, route).host {
			return round.value, nil
		}
	case <-ctx.Done():
	}
	value, _, err := readAfterWait(ctx, read)
	return value, err
}

// join returns the node's round that has not begun. Its first caller also gets the previous round, which may be nil.
func (s *SharedRead[T]) join(node coordinator) (round, previous *readRound[T], isFirst bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	previous = s.latest[node]
	if previous != nil && previous.began.IsZero() {
		return previous, nil, false
	}
	if s.latest == nil {
		s.latest = map[coordinator]*readRound[T]{}
	}
	round = &readRound[T]{done: make(chan struct{})}
	s.latest[node] = round
	return round, previous, true
}

func (s *SharedRead[T]) send(ctx context.Context, round, previous *readRound[T], read NodeRead[T]) (T, error) {
	defer close(round.done)
	if previous != nil {
		select {
		case <-previous.done:
		case <-time.After(maxSharingDelay - time.Since(previous.began)):
		case <-ctx.Done():
		}
	}
	s.mu.Lock()
	round.began = time.Now()
	s.mu.Unlock()
	value, host, err := readAfterWait(ctx, read)
	if err == nil {
		round.value = value
		round.host = host
	}
	return value, err
}

// readAfterWait gives the read its whole request timeout, unless that has passed.
func readAfterWait[T any](ctx context.Context, read NodeRead[T]) (T, string, error) {
	if ctx.Err() != nil {
		return read(ctx) // It returns the usual error for that, and sends nothing.
	}
	ctx, cancel := ctxutil.NextRequest(ctx)
	defer cancel()
	return read(ctx)
}
