package fetch

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/ownership"
)

// recheckLimit lets a Fetcher recheck one Stream at a time, and pauses after a recheck that has ended no wait. Such a recheck fetches
// a whole batch, and many of them would use up the quota that delays the backlog.
type recheckLimit struct {
	mu   ctxutil.Mutex
	next time.Time
}

type offsetRange struct{ from, end int64 }

const minRecheckPause = 30 * time.Second

// Recheck ends the wait for offsets that no fetch will return, because they have expired, were compacted or were aborted. It
// reports a partition that it cannot read. Call it when Take has returned nothing for a while.
func (j *Join) Recheck(ctx context.Context) {
	j.reportUnlistedEnds()
	for _, s := range j.streams {
		s.recheck(ctx)
	}
}

func (s *Stream) recheck(ctx context.Context) {
	s.mu.Lock()
	from := s.buffer.fetched
	end := s.knownEnd
	awaited := s.buffer.empty() && s.hasBacklog()
	s.mu.Unlock()
	limit := &s.f.rechecks
	if !awaited || limit.mu.Lock(ctx) != nil {
		return
	}
	defer limit.mu.Unlock()
	if time.Now().Before(limit.next) {
		return
	}
	epoch, err := s.epochSince(ctx, time.Now())
	if err != nil { // The next call tries again.
		return
	}
	first, err := s.firstRecord(ctx, epoch, from, end)
	found := first != nil
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		s.cfg.Report(ownership.TroubleWaiting, fmt.Errorf("the partition waits for the backlog of %s: %w", s.cfg.Name, err))
	}
	if found || err != nil {
		limit.next = time.Now().Add(minRecheckPause + rand.N(minRecheckPause)) // The jitter gives other Streams a turn.
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.emptyRange = offsetRange{from, end}
}

// firstRecord asks the leader for the first record or marker that a consumer gets between two offsets. It is nil if there is none.
// A leader in another epoch refuses the request, unless leaderEpoch is -1.
func (s *Stream) firstRecord(ctx context.Context, leaderEpoch int32, from, end int64) (*kgo.Record, error) {
	at := s.cfg.Partition
	start, err := s.f.client.LogStart(ctx, at)
	if err != nil {
		return nil, err
	}
	options := kgo.ProcessFetchPartitionOpts{Offset: max(from, start), IsolationLevel: kgo.ReadCommitted(), KeepControlRecords: true}
	for options.Offset < end {
		response, err := s.f.client.FetchBatch(ctx, at, leaderEpoch, options.Offset)
		if errors.Is(err, kerr.OffsetOutOfRange) { // The log was truncated.
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		fetched, next := kgo.ProcessFetchPartition(options, response, s.f.meter.decompressor, nil)
		if len(fetched.Records) > 0 {
			return fetched.Records[0], fetched.Err
		}
		if next == options.Offset && response.LastStableOffset < min(end, response.HighWatermark) { // A new leader can be behind.
			return nil, errors.New("a transaction is open")
		}
		if next == options.Offset {
			return nil, fetched.Err
		}
		options.Offset = next
	}
	return nil, nil
}
