package shardhttp

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"
)

const (
	watchInterval = 100 * time.Millisecond
	// answerGrace is how long a former owner may stay silent. After a planned move, its response or its refusal can arrive
	// later than the new route.
	answerGrace = receiverWait + time.Second
)

var errOwnerGone = errors.New("the owner has lost the shard and does not answer")

// watch cancels a forward whose receiver is frozen or unreachable. It polls Lookup, because Await would make the cache
// poll the backend faster during every slow request.
func (f *forward) watch(ctx context.Context, cancel context.CancelCauseFunc) {
	ticker := time.NewTicker(watchInterval)
	defer ticker.Stop()
	lastOwned := time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		// A newer token of the same owner does not count: the request may be running under it.
		current, _ := f.routes.Lookup(f.x.shard)
		owned := current.Owner == f.route.Owner
		if owned {
			lastOwned = time.Now()
		}
		connecting := f.dialing.Load() && !f.connected.Load()
		switch {
		case connecting && !owned:
			cancel(errOwnerGone)
		case connecting && time.Now().After(f.x.deadline):
			cancel(errMaxWait)
		case min(time.Since(lastOwned), f.silence.length()) >= answerGrace:
			cancel(errOwnerGone)
		}
	}
}

// silence measures the current wait for the receiver. Time spent writing to a slow client is not part of it.
type silence struct{ since atomic.Pointer[time.Time] }

func (s *silence) begin() { s.since.Store(new(time.Now())) }

func (s *silence) end() { s.since.Store(nil) }

func (s *silence) isWaiting() bool { return s.since.Load() != nil }

func (s *silence) length() time.Duration {
	since := s.since.Load()
	if since == nil {
		return 0
	}
	return time.Since(*since)
}

// watchedBody is a response's body whose reads count as silence.
type watchedBody struct {
	io.ReadCloser
	silence *silence
	events  bool
}

func (b watchedBody) Read(p []byte) (int, error) {
	b.silence.begin()
	defer b.silence.end()
	n, err := b.ReadCloser.Read(p)
	switch {
	case !errors.Is(err, errShutdown):
		return n, err
	case b.events:
		return n, io.EOF
	}
	return n, context.Canceled // ReverseProxy aborts the response, and would log any other error.
}
