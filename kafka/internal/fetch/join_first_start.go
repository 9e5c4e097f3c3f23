package fetch

import (
	"context"
	"time"
)

// TakeFirstStart reports whether a start has found no committed offset since the last call.
func (s *Stream) TakeFirstStart() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	first := s.firstStart
	s.firstStart = false
	return first
}

// End returns the known end of a Stream whose Join has started.
func (s *Stream) End() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.knownEnd
}

// FirstTimestamp returns that of the first record between two offsets. It finds none if the brokers do not respond.
func (s *Stream) FirstTimestamp(ctx context.Context, from, end int64) (_ time.Time, found bool) {
	for from < end {
		r, _ := s.firstRecord(ctx, -1, from, end)
		if r == nil || r.Offset >= end {
			break
		}
		if !r.Attrs.IsControl() {
			return r.Timestamp, true
		}
		from = r.Offset + 1
	}
	return time.Time{}, false
}
