package fetch

import (
	"slices"
	"sort"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// recordBuffer holds a partition's fetched records, forms batches from them and tracks the consumer's position.
type recordBuffer struct {
	segments       []segment
	records, bytes int
	memory         int           // what the segments keep alive
	held           int           // what the last batch keeps alive besides
	heldParts      []heldSegment // the parts of held
	continues      bool          // the next fetch follows the previous one, not a seek

	fetched int64 // the offset after the last fetched record or marker, or -1
	Cursor
}

// heldSegment is a segment whose records have all been delivered.
type heldSegment struct {
	last   int64 // the offset of its last record
	memory int
}

// Cursor says what the consumer has received since the last start.
type Cursor struct {
	Delivered   int64           // The offset of the last delivered record, or -1.
	Position    kgo.EpochOffset // Where to resume once all delivered records are processed.
	SkipFrom    int64           // The offsets from here up to Position hold no record to process.
	LastBatch   []Delivery      // Empty once the consumer has asked for another. Its elements never change.
	BeforeBatch int64           // Delivered before the last batch.
}

// InLastBatch returns the position after a record of the last batch.
func (c Cursor) InLastBatch(r *kgo.Record) (after kgo.EpochOffset, found bool) {
	for _, d := range slices.Backward(c.LastBatch) {
		if d.Record == r {
			return d.After, true
		}
	}
	return after, false
}

// PastMarkers advances a position that only markers and aborted records follow.
func (c Cursor) PastMarkers(at kgo.EpochOffset) kgo.EpochOffset {
	if at.Offset >= c.SkipFrom {
		return c.Position
	}
	return at
}

// Delivery is a record of the last batch. Work may change the record itself, for example by producing or recycling it.
type Delivery struct {
	Record *kgo.Record
	After  kgo.EpochOffset
}

func newRecordBuffer(at kgo.EpochOffset) recordBuffer {
	return recordBuffer{fetched: at.Offset, Cursor: Cursor{Delivered: -1, Position: at, SkipFrom: at.Offset}}
}

// isGap reports whether records were lost between the expected offset and the first fetched one. Aborted transactions
// and compaction also skip offsets, but they do not move the start of the log past the consumer.
func isGap(expected, first, logStart int64) bool {
	return expected >= 0 && (first < expected || first > expected && logStart > expected)
}

func (b *recordBuffer) put(s segment) {
	b.fetched = s.end.Offset
	b.continues = true
	if len(s.records) == 0 && !s.gap && !b.empty() {
		b.segments[len(b.segments)-1].end = s.end // markers count toward no limit, so they must take no space
		return
	}
	b.segments = append(b.segments, s)
	b.records, b.bytes = b.records+len(s.records), b.bytes+s.bytes
	b.memory += s.memory
}

// take removes up to limit records that keep at most maxMemory alive, or one segment. A batch spans fetches, so that slow
// work catches up, but never a gap.
func (b *recordBuffer) take(limit, maxMemory int) (batch Batch) {
	b.releaseBatch()
	b.BeforeBatch = b.Delivered
	gap := false
	if !b.empty() {
		gap, b.segments[0].gap = b.segments[0].gap, false
	}
	batch = b.extend(limit, maxMemory)
	batch.Gap = gap
	return batch
}

// extend is take for records that join the last batch. maxMemory applies to all of that batch.
func (b *recordBuffer) extend(limit, maxMemory int) (batch Batch) {
	for !b.empty() && !b.segments[0].gap && len(batch.Records) < limit {
		s := &b.segments[0]
		if len(b.LastBatch)+len(batch.Records) > 0 && b.held+s.memory > maxMemory {
			break
		}
		s.started = true
		if n := min(len(s.records), limit-len(batch.Records)); n > 0 {
			if batch.Records == nil {
				batch.Records = s.records[:n:n]
			} else {
				batch.Records = append(batch.Records, s.records[:n]...)
			}
			last := s.records[n-1]
			b.Delivered, b.SkipFrom, b.Position = last.Offset, last.Offset+1, PositionAfter(last)
			bytes := s.bytes * n / len(s.records) // an estimate: measuring the records again costs throughput
			s.records, s.bytes = s.records[n:], s.bytes-bytes
			b.records, b.bytes = b.records-n, b.bytes-bytes
		}
		if len(s.records) == 0 {
			b.Position = s.end
			b.memory -= s.memory
			b.held += s.memory
			b.heldParts = append(b.heldParts, heldSegment{b.Delivered, s.memory})
			b.segments[0], b.segments = segment{}, b.segments[1:]
		} else {
			b.Position = positionBetween(batch.Records[len(batch.Records)-1], s.records[0])
		}
	}
	batch.Next = b.Position.Offset
	batch.Epoch = b.Position.Epoch
	b.LastBatch = slices.Grow(b.LastBatch, len(batch.Records))
	for _, r := range batch.Records {
		b.LastBatch = append(b.LastBatch, Delivery{r, PositionAfter(r)})
	}
	return batch
}

// skipMarkers passes the first segments while they have no record.
func (b *recordBuffer) skipMarkers() {
	for !b.empty() && len(b.segments[0].records) == 0 {
		b.Position = b.segments[0].end
		b.memory -= b.segments[0].memory
		b.segments = slices.Delete(b.segments, 0, 1)
	}
}

// peek returns the records that extend would return, or take after releaseBatch, if they have arrived by a given time. It must
// follow skipMarkers.
func (b *recordBuffer) peek(limit, maxMemory int, arrivedBy time.Time) (records []*kgo.Record) {
	memory := b.held
	for i, s := range b.segments {
		memory += s.memory
		if len(records) == limit || s.arrived.After(arrivedBy) || i+len(b.LastBatch) > 0 && (s.gap || memory > maxMemory) {
			break
		}
		records = append(records, s.records[:min(len(s.records), limit-len(records))]...)
	}
	return records
}

// releaseBatch records that Work is done with its last batch.
func (b *recordBuffer) releaseBatch() {
	b.held = 0
	b.heldParts = nil
	b.LastBatch = nil
}

// releaseBefore removes the records before an offset from the last batch.
func (b *recordBuffer) releaseBefore(offset int64) {
	for len(b.heldParts) > 0 && b.heldParts[0].last < offset {
		b.held -= b.heldParts[0].memory
		b.heldParts = b.heldParts[1:]
	}
	n := sort.Search(len(b.LastBatch), func(i int) bool { return b.LastBatch[i].After.Offset > offset })
	b.LastBatch = append([]Delivery(nil), b.LastBatch[n:]...) // The old array would keep the records alive.
}

func (b *recordBuffer) hasGap() bool {
	return slices.ContainsFunc(b.segments, func(s segment) bool { return s.gap })
}

// segmentsWithin returns how many segments fit into maxMemory beside the last batch, or must stay regardless.
func (b *recordBuffer) segmentsWithin(maxMemory int) (n int) {
	memory := b.held
	for i, s := range b.segments {
		memory += s.memory
		// Work that holds no batch needs one. A second fetch might not detect a gap again.
		if memory <= maxMemory || s.started || s.gap || i == 0 && b.held == 0 {
			n = i + 1
		}
	}
	return n
}

// truncate drops the segments beyond maxMemory, and returns where fetching must resume.
func (b *recordBuffer) truncate(maxMemory int) (resume kgo.EpochOffset, dropped bool) {
	n := b.segmentsWithin(maxMemory)
	if n == len(b.segments) {
		return resume, false
	}
	resume = b.endOf(n)
	b.dropFrom(n)
	b.fetched = resume.Offset
	b.continues = false
	return resume, true
}

// endOf returns the position after the first n segments.
func (b *recordBuffer) endOf(n int) kgo.EpochOffset {
	if n == 0 {
		return b.Position
	}
	return b.segments[n-1].end
}

func (b *recordBuffer) dropFrom(n int) {
	for _, s := range b.segments[n:] {
		b.records -= len(s.records)
		b.bytes -= s.bytes
		b.memory -= s.memory
	}
	clear(b.segments[n:])
	b.segments = b.segments[:n]
}

func (b *recordBuffer) empty() bool { return len(b.segments) == 0 }

func (b *recordBuffer) aboveHighWater(records, bytes int) bool {
	return b.records >= records || b.bytes >= bytes
}

func (b *recordBuffer) belowLowWater(records, bytes int) bool {
	return b.records <= records/2 && b.bytes <= bytes/2
}
