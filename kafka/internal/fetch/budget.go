package fetch

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// A worker keeps to WorkerConfig.MaxBufferedBytes by four rules:
//
//  1. A quarter of the budget is for fetches that the client has not handed over; see meter.
//  2. Half of it is divided into equal shares, one for each partition. The batch that Work holds cannot be taken back, so
//     it keeps at most one share alive. Records that would keep more alive are copied out of their fetch.
//  3. A partition may buffer more than its share, because a broker returns whole record batches.
//  4. When the partitions together exceed five eighths of the budget, those above their share drop the excess and fetch
//     it again later. So a stalled partition never holds memory that another needs.
type memoryBudget struct {
	total     int64
	share     atomic.Int64
	highWater atomic.Int64 // the buffered bytes at which a partition pauses
	used      int64        // at least what the partitions keep alive; owned by the poll loop
}

const (
	// maxEvictionDelay is how long the poll loop waits for Work to free memory before it drops records.
	maxEvictionDelay = 250 * time.Millisecond
	// maxCommitDelay is that time for partitions that wait for a shared transaction, which frees their memory all at once.
	maxCommitDelay = time.Second
	// maxCopiedSegment limits the memory that one copied record keeps alive.
	maxCopiedSegment = 1 << 20
)

func (b *memoryBudget) forFetches() int64 { return b.total / 4 }

// exceeded leaves room for a poll that is being copied, besides the next fetches.
func (b *memoryBudget) exceeded() bool { return b.used > b.total/8*5 }

// plentiful reports whether busy partitions may use the shares of idle ones.
func (b *memoryBudget) plentiful() bool { return b.used <= b.total/4 }

// Share returns the memory that one Stream's batch may keep alive.
func (f *Fetcher) Share() int { return int(f.budget.share.Load()) }

// divideBudget sets the limits of each partition.
func (f *Fetcher) divideBudget() {
	b := &f.budget
	share := max(1, b.total/2/int64(max(1, len(f.active))))
	highWater := share
	if b.plentiful() {
		highWater = max(2*share, b.total/16)
	}
	b.share.Store(share)
	b.highWater.Store(highWater)
	f.meter.setPartitionTarget(highWater / 4) // A pause discards the fetch in flight, so that must be small.
}

// isolate returns the segments to buffer for a fetch (rule 2). The first fetch after a seek is always copied: it can
// start inside a record batch, and would keep the skipped records alive.
func (f *Fetcher) isolate(s segment, afterSeek bool) []segment {
	share := f.Share()
	if s.inResponse {
		s.memory += f.meter.largestResponse()
	}
	whole := !f.copyAll && !afterSeek
	partSize := min(share/4, maxCopiedSegment)
	if limit := f.MaxRecords(); len(s.records) > limit { // a segment keeps the spans of its delivered records alive
		whole = false
		partSize = min(partSize, s.bytes/len(s.records)*limit)
	}
	switch {
	case whole && s.memory <= min(share, 4*s.bytes):
	case whole && s.bytes <= share/2 && !f.pooled: // the structs belong to this partition alone
		copyContents(s.records)
		s.memory = s.bytes
	default:
		return s.split(partSize, f.pooled)
	}
	return []segment{s}
}

// measure updates the budget's use, and returns the partitions that have records to drop.
func (f *Fetcher) measure() (aboveShare []*Stream) {
	f.budget.used = 0
	share := f.Share()
	for _, s := range f.active {
		s.mu.Lock()
		f.budget.used += int64(s.buffer.memory + s.buffer.held)
		if s.buffer.segmentsWithin(share) < len(s.buffer.segments) {
			aboveShare = append(aboveShare, s)
		}
		s.mu.Unlock()
	}
	return aboveShare
}

// enforceBudget applies rule 4. It waits while Work is freeing memory, because dropped records cost another fetch.
func (f *Fetcher) enforceBudget(ctx context.Context) {
	if f.budget.plentiful() {
		return
	}
	began := time.Now()
	for freeing, aboveShare := true, f.measure(); f.budget.exceeded() && len(aboveShare) > 0; {
		if time.Since(began) >= evictionDelay(aboveShare, freeing) {
			f.evict(aboveShare)
			return
		}
		before := f.budget.used
		if retry.Sleep(ctx, maxPauseDelay) != nil {
			return
		}
		aboveShare = f.measure()
		freeing = f.budget.used < before
	}
}

// evictionDelay returns how long the poll loop may wait for the partitions to free memory.
func evictionDelay(aboveShare []*Stream, freeing bool) time.Duration {
	committing := slices.ContainsFunc(aboveShare, func(s *Stream) bool { return s.cfg.Committing() })
	switch {
	case committing:
		return maxCommitDelay
	case freeing:
		return maxEvictionDelay
	}
	return 0
}

// evict drops the records above each partition's share, and rewinds its fetch to the first of them. The partition stays
// paused until Work asks for more.
func (f *Fetcher) evict(partitions []*Stream) {
	rewind := map[txnclient.TopicPartition]kgo.EpochOffset{}
	share := f.Share()
	for _, s := range partitions {
		s.mu.Lock()
		if at, dropped := s.buffer.truncate(share); dropped {
			rewind[s.cfg.Partition] = at
			s.paused = true
		}
		s.mu.Unlock()
	}
	if len(rewind) == 0 {
		return
	}
	f.cl.PauseFetchPartitions(byTopic(rewind))
	f.refetch(rewind)
}

// refetch moves the client to other positions of active partitions.
func (f *Fetcher) refetch(positions map[txnclient.TopicPartition]kgo.EpochOffset) {
	f.cl.RemoveConsumePartitions(byTopic(positions))
	f.addPartitions(positions, nil)
	f.nextResume = time.Now().Add(resumeAfterRewind)
}
