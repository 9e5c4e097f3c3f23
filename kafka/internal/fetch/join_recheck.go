package fetch

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/ownership"
)

// recheckLimit lets a Fetcher recheck one Stream at a time, and pauses after a recheck that has ended no wait. Such a recheck fetches
// a whole batch, and many of them would use up the quota that delays the backlog.
type recheckLimit struct {
	mu   ctxutil.Mutex
	next time.Time
}

const minRecheckPause = 30 * time.Second

// Recheck ends the wait for offsets that no fetch will return, because they have expired, were compacted or were aborted. It
// reports a partition that it cannot read. Call it when Take has returned nothing for a while.
func (j *Join) Recheck(ctx context.Context) {
	for _, s := range j.streams {
		s.recheck(ctx)
	}
}

func (s *Stream) recheck(ctx context.Context) {
	s.mu.Lock()
	from := s.buffer.fetched
	end := s.knownEnd
	awaited := s.buffer.empty() && from < end
	s.mu.Unlock()
	limit := &s.f.rechecks
	if !awaited || limit.mu.Lock(ctx) != nil {
		return
	}
	defer limit.mu.Unlock()
	if time.Now().Before(limit.next) {
		return
	}
	found, err := s.hasRecords(ctx, from, end)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		s.cfg.Report(ownership.TroubleWaiting, fmt.Errorf("the join waits for the backlog of %s: %w", s.cfg.Name, err))
	}
	if found || err != nil {
		limit.next = time.Now().Add(minRecheckPause + rand.N(minRecheckPause)) // The jitter gives other Streams a turn.
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.knownEnd == end {
		s.knownEnd = 0
	}
}

// hasRecords asks the leader whether a consumer gets a record or marker between two offsets.
func (s *Stream) hasRecords(ctx context.Context, from, end int64) (bool, error) {
	at := s.cfg.Partition
	start, err := s.f.client.LogStart(ctx, at)
	if err != nil {
		return false, err
	}
	options := kgo.ProcessFetchPartitionOpts{Offset: max(from, start), IsolationLevel: kgo.ReadCommitted(), KeepControlRecords: true}
	for options.Offset < end {
		response, err := s.f.client.FetchBatch(ctx, at, options.Offset)
		if errors.Is(err, kerr.OffsetOutOfRange) { // The log was truncated.
			return false, nil
		}
		if err != nil {
			return false, err
		}
		fetched, next := kgo.ProcessFetchPartition(options, response, s.f.meter.decompressor, nil)
		if len(fetched.Records) > 0 || next == options.Offset {
			return len(fetched.Records) > 0, fetched.Err
		}
		options.Offset = next
	}
	return false, nil
}
