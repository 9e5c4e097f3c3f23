package fetch

import (
	"context"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/kafka/internal/timers"
	"github.com/tenure-go/tenure/ownership"
)

// watermark is the high watermark that timers wait for. Unlike the end of a Join, it includes open transactions.
type watermark struct {
	offset int64
	listed time.Time // offset includes all records that the log had at this time.
	wanted time.Time

	// While the leader is unavailable, producers keep their records and retry with a backoff. So after an outage, a high watermark
	// counts only once as much time has passed again, up to timers.MaxProducerWait.
	failingSince time.Time // Zero after a success.
	settled      time.Time // The end of that wait.
}

// Progress is that of a timers.Input. It lists the high watermark in the background, and then notifies Changed.
func (s *Stream) Progress(at time.Time) (p timers.Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p.Buffered = s.buffer.records
	p.HalfFull = !s.buffer.belowLowWater(s.limits())
	p.Earliest = timers.Last
	for _, segment := range s.buffer.segments {
		p.Earliest = timers.Earliest(p.Earliest, segment.records)
	}
	if s.watermark.listed.Before(at) {
		s.watermark.wanted = at
		s.f.watermarks.add(s)
		return p
	}
	p.Fetched = s.reachesWatermark(s.buffer.fetched)
	p.Delivered = s.reachesWatermark(s.buffer.Position.Offset)
	return p
}

// reachesWatermark reports whether no record lies between an offset and the watermark. The caller holds mu.
func (s *Stream) reachesWatermark(offset int64) bool {
	if offset == s.emptyRange.from {
		offset = s.emptyRange.end
	}
	return offset >= s.watermark.offset
}

func (s *Stream) needsWatermark() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.watermark.listed.Before(s.watermark.wanted) && !time.Now().Before(s.watermark.settled)
}

// failWatermark follows a request that has returned no high watermark.
func (s *Stream) failWatermark(sent time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.watermark.failingSince.IsZero() {
		s.watermark.failingSince = sent
	}
}

func (s *Stream) setWatermark(offset int64, sent time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if since := s.watermark.failingSince; !since.IsZero() {
		s.watermark.failingSince = time.Time{}
		s.watermark.settled = time.Now().Add(min(time.Since(since), timers.MaxProducerWait))
	}
	if !sent.Before(s.watermark.listed) && !sent.Before(s.watermark.settled) {
		s.watermark.offset = offset
		s.watermark.listed = sent
		s.changed.Notify()
	}
}

// RecheckWatermark ends the wait for offsets that no fetch will return, as [Join.Recheck] does. The next call repeats a failed request.
// It also reports a leader that has not answered for long.
func (s *Stream) RecheckWatermark(ctx context.Context) {
	s.mu.Lock()
	failingSince := s.watermark.failingSince
	awaited := s.buffer.empty() && !s.reachesWatermark(s.buffer.fetched) && !s.watermark.listed.IsZero()
	s.mu.Unlock()
	if !failingSince.IsZero() && time.Since(failingSince) >= RefreshInterval {
		s.cfg.Report(ownership.TroubleWaiting, fmt.Errorf("timers wait for the end offset of %s, which may have earlier records; check that partition's leader", s.cfg.Name))
	}
	if !awaited {
		return
	}
	sent := time.Now()
	readable, readableErr := s.endSince(ctx, sent, s.f.isolation)
	high, highErr := s.endSince(ctx, sent, 0)
	if readableErr != nil || highErr != nil {
		return
	}
	s.mu.Lock()
	if s.watermark.listed.Before(sent) {
		s.watermark.offset = min(s.watermark.offset, high) // The log may have been truncated.
	}
	s.mu.Unlock()
	s.setEnd(readable, sent)
	s.recheck(ctx)
}
