package fetch

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Join merges the Streams of co-partitioned topics. Of their next records it takes the one with the earliest timestamp.
//
// It never waits for a record that has not been produced. But it waits for one that the brokers have, as in KIP-695.
// Otherwise the order of a backlog would depend on which fetch returns first.
//
// Fetches cannot show that a partition is idle, because it may be paused, missing from a long poll, or behind a slow link. So a
// record is merged only once the end of each Stream has been listed, at most maxEndAge before that record was fetched.
type Join struct {
	streams []*Stream

	mu          sync.Mutex // It is taken before those of the Streams.
	uncommitted []merged   // In the order of delivery.
}

// merged is a delivered record. It takes 24 bytes, outside the memory budget, until the record is committed.
type merged struct {
	stream int
	after  kgo.EpochOffset
}

// NewJoin takes Streams that have not started. They then share one Changed.
func NewJoin(streams []*Stream) *Join {
	for _, s := range streams {
		s.changed = streams[0].changed
		s.joined = true
	}
	return &Join{streams: streams}
}

// Start follows each start of the Streams.
func (j *Join) Start(ctx context.Context) error {
	sent := time.Now()
	for _, s := range j.streams {
		end, err := s.endSince(ctx, sent, s.f.Isolation())
		if err != nil {
			return err
		}
		s.setEnd(end, sent)
		s.f.ends.add(s)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.uncommitted = nil
	return nil
}

// head is what a Stream can add to a batch.
type head struct {
	records []*kgo.Record
	taken   int
	more    bool // Further records follow, in the buffer or on the brokers.
}

// Take is [Stream.Take] for all Streams. It sets only Records.
func (j *Join) Take(limit int) (Batch, error) { return j.merge(limit, false) }

// Extend is [Stream.Extend] for all Streams.
func (j *Join) Extend(limit int) []*kgo.Record {
	batch, _ := j.merge(limit, true) // The next Take returns the error.
	return batch.Records
}

func (j *Join) merge(limit int, extend bool) (batch Batch, _ error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	share := j.streams[0].f.Share()
	validUntil := j.endsListedAt().Add(maxEndAge)
	heads := make([]head, len(j.streams))
	for i, s := range j.streams {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !extend {
			s.buffer.releaseBatch()
		} else if s.buffer.hasGap() {
			return Batch{}, nil
		}
		s.buffer.skipMarkers()
		if s.buffer.empty() && s.fetchErr != nil {
			return Batch{}, s.fetchErr
		}
		records := s.buffer.peek(limit, share, validUntil)
		heads[i] = head{records: records, more: len(records) < s.buffer.records || s.hasBacklog()}
	}
	for i := earliest(heads); i >= 0 && len(batch.Records) < limit; i = earliest(heads) {
		r := heads[i].records[heads[i].taken]
		heads[i].taken++
		batch.Records = append(batch.Records, r)
		j.uncommitted = append(j.uncommitted, merged{i, PositionAfter(r)})
	}
	for i, s := range j.streams {
		if extend {
			s.buffer.extend(heads[i].taken, share)
		} else {
			s.buffer.take(heads[i].taken, share)
		}
	}
	return batch, nil
}

// endsListedAt returns the time of the oldest end.
func (j *Join) endsListedAt() (oldest time.Time) {
	for i, s := range j.streams {
		if at := s.endListedAt(); i == 0 || at.Before(oldest) {
			oldest = at
		}
	}
	return oldest
}

// hasBacklog reports whether the brokers have records to fetch. The caller holds mu.
func (s *Stream) hasBacklog() bool {
	return s.buffer.fetched < s.knownEnd && s.emptyRange != offsetRange{s.buffer.fetched, s.knownEnd}
}

// earliest returns the head that has the next record, or -1 if there is none or an earlier one may follow.
func earliest(heads []head) int {
	found := -1
	var at time.Time
	for i, h := range heads {
		if h.taken == len(h.records) {
			if h.more {
				return -1
			}
		} else if t := h.records[h.taken].Timestamp; found < 0 || t.Before(at) {
			found = i
			at = t
		}
	}
	return found
}

// Advance moves the committed positions of all Streams past a delivered record, and past all that were delivered before it. It
// takes the record's Stream and the offset after it, and returns the number of those records.
func (j *Join) Advance(positions []kgo.EpochOffset, stream int, after int64) (records int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for i, m := range slices.Backward(j.uncommitted) { // A truncation can deliver an offset twice.
		if m.stream == stream && m.after.Offset <= after {
			records = i + 1
			break
		}
	}
	for _, m := range j.uncommitted[:records] {
		positions[m.stream] = m.after
	}
	return records
}

// Committed takes the result of the last Advance.
func (j *Join) Committed(records int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.uncommitted = slices.Delete(j.uncommitted, 0, records)
}

// FirstUncommitted returns the Stream of the first delivered record that is not committed, or 0.
func (j *Join) FirstUncommitted() (stream int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.uncommitted) == 0 {
		return 0
	}
	return j.uncommitted[0].stream
}
