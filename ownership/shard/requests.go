package shard

import (
	"context"
	"sync"

	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/ownership"
)

// requestTable has the shards that accept requests. The zero value is ready to use.
type requestTable[S any] struct {
	mu     sync.RWMutex
	shards map[int]*openShard[S]
	tokens map[int]ownership.Token // The last one of each shard, even after it has closed.
	opened wake.Broadcast
}

// openShard is a shard that accepts requests.
type openShard[S any] struct {
	*requestScope
	state    S
	requests sync.WaitGroup
}

// open makes a shard accept requests.
func (t *requestTable[S]) open(scope *requestScope, state S) *openShard[S] {
	s := &openShard[S]{requestScope: scope, state: state}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.shards == nil {
		t.shards = map[int]*openShard[S]{}
		t.tokens = map[int]ownership.Token{}
	}
	t.shards[s.shard] = s
	t.tokens[s.shard] = s.tenure.Token()
	t.opened.Notify()
	return s
}

// close refuses new requests and waits for the running ones.
func (t *requestTable[S]) close(s *openShard[S]) {
	t.mu.Lock()
	delete(t.shards, s.shard)
	t.mu.Unlock()
	s.requests.Wait()
	s.end()
}

// enter admits one request, or returns nil. The caller must call run on the result.
func (t *requestTable[S]) enter(shard int) *openShard[S] {
	t.mu.RLock()
	s := t.shards[shard]
	if s != nil {
		s.requests.Add(1)
	}
	t.mu.RUnlock()
	if s != nil && s.ctx.Err() != nil { // Err can call hooks, so it runs without the lock.
		s.requests.Done()
		return nil
	}
	return s
}

// run calls f. key is nil unless the request has a key's turn.
func (s *openShard[S]) run(ctx context.Context, key *string, f func(context.Context, S) error) error {
	defer s.requests.Done()
	return s.supervise(ctx, key, func(ctx context.Context) error { return f(ctx, s.state) })
}

// nextOpen returns a channel that is closed when any shard opens.
func (t *requestTable[S]) nextOpen() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.opened.Next()
}

// nextChange reports whether a shard accepts requests, and returns a channel that is closed when that may have changed.
func (t *requestTable[S]) nextChange(shard int) (changed <-chan struct{}, open bool) {
	t.mu.Lock()
	s := t.shards[shard]
	opened := t.opened.Next()
	t.mu.Unlock()
	if s == nil || s.ctx.Err() != nil { // Err can call hooks, so it runs without the lock.
		return opened, false
	}
	return s.ctx.Done(), true
}

// lastToken returns 0 for a shard that was never open.
func (t *requestTable[S]) lastToken(shard int) ownership.Token {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.tokens[shard]
}

// everOpened reports whether any shard was ever open.
func (t *requestTable[S]) everOpened() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.tokens) > 0
}
