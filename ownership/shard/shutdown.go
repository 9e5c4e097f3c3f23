package shard

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/ownership"
)

// shutdown limits the waits for a shard once Drain has been called. The zero value limits nothing.
type shutdown struct {
	mu sync.Mutex
	// No request waits from cutoff until the context of Drain has ended. A process that is still alive after that is only a router.
	cutoff time.Time
	ended  <-chan struct{}
	// From settledAt on, the list of members shows who can take the shards.
	settledAt time.Time
	changed   wake.Broadcast
}

// maxExitTime is enough to answer the waiting requests, stop the server and close the member.
const maxExitTime = 5 * time.Second

var errNoMemberLeft = fmt.Errorf("%w: this member has drained, and no other one can take the shard", ownership.ErrClosed)

// begin takes the context of Drain.
func (s *shutdown) begin(ctx context.Context) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = ctx.Done()
	s.cutoff = deadline.Add(-min(time.Until(deadline)/5, maxExitTime))
	s.changed.Notify()
}

// handedOver takes the time in which a member that has just joined becomes visible.
func (s *shutdown) handedOver(delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settledAt = time.Now().Add(delay)
	s.changed.Notify()
}

// check returns why a request must not wait for a shard any longer. Otherwise it must check again when either channel is ready.
func (s *shutdown) check(routes shardset.Routes, shard int) (changed <-chan struct{}, due <-chan time.Time, _ error) {
	s.mu.Lock()
	cutoff, ended, settledAt := s.cutoff, s.ended, s.settledAt
	changed = s.changed.Next()
	s.mu.Unlock()
	now := time.Now()
	switch {
	case cutoff.IsZero() && settledAt.IsZero():
		return changed, nil, nil
	case !cutoff.IsZero() && !now.Before(cutoff) && !wake.IsClosed(ended):
		return nil, nil, shardset.ErrShuttingDown
	case !settledAt.IsZero() && !now.Before(settledAt) && isAbandoned(routes, shard):
		return nil, nil, errNoMemberLeft
	}
	return changed, time.After(100 * time.Millisecond), nil
}

func isAbandoned(routes shardset.Routes, shard int) bool {
	takesShards := func(m shardset.MemberInfo) bool { return !m.Draining }
	return !routes.Route(shard).Token.Valid() && !slices.ContainsFunc(routes.Members(), takesShards)
}
