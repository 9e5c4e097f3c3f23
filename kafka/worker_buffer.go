package kafka

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// recordBuffer holds a partition's fetched records, forms batches from them and tracks the consumer's position.
type recordBuffer struct {
	segments       []segment
	records, bytes int

	fetched   int64           // the offset after the last fetched record or marker, or -1
	delivered int64           // the offset of the last delivered record, or -1
	position  kgo.EpochOffset // where to resume once all delivered records are processed
	skipFrom  int64           // the offsets from here up to position hold no record to process
}

// segment is one fetch of one partition.
type segment struct {
	records []*kgo.Record
	bytes   int
	end     kgo.EpochOffset // after the last record or marker
	gap     bool            // see Batch.Gap
}

func newRecordBuffer(at kgo.EpochOffset) recordBuffer {
	return recordBuffer{fetched: at.Offset, delivered: -1, position: at, skipFrom: at.Offset}
}

// isGap reports whether records were lost between the expected offset and the first fetched one. Aborted transactions
// and compaction also skip offsets, but they do not move the start of the log past the consumer.
func isGap(expected, first, logStart int64) bool {
	return expected >= 0 && (first < expected || first > expected && logStart > expected)
}

// newSegment filters transaction markers out of a fetch, in place.
func newSegment(fetched []*kgo.Record, gap, keepMarkers bool) segment {
	s := segment{end: positionAfter(fetched[len(fetched)-1]), gap: gap}
	kept := 0
	for i, r := range fetched {
		if r.Attrs.IsControl() && !keepMarkers {
			r.Recycle()
			continue
		}
		if kept < i { // storing a pointer is slow while the garbage collector runs
			fetched[kept] = r
		}
		kept, s.bytes = kept+1, s.bytes+txnclient.RecordSize(r)
	}
	s.records = fetched[:kept]
	return s
}

func positionAfter(r *kgo.Record) kgo.EpochOffset {
	return kgo.EpochOffset{Epoch: r.LeaderEpoch, Offset: r.Offset + 1}
}

func (b *recordBuffer) put(s segment) {
	b.fetched = s.end.Offset
	if len(s.records) == 0 && !s.gap && !b.empty() {
		b.segments[len(b.segments)-1].end = s.end // markers count toward no limit, so they must take no space
		return
	}
	b.segments = append(b.segments, s)
	b.records, b.bytes = b.records+len(s.records), b.bytes+s.bytes
}

// take removes up to limit records. A batch spans fetches, so that slow work catches up, but never a gap.
func (b *recordBuffer) take(limit int) (batch Batch) {
	if !b.empty() {
		batch.Gap, b.segments[0].gap = b.segments[0].gap, false
	}
	for !b.empty() && !b.segments[0].gap && len(batch.Records) < limit {
		s := &b.segments[0]
		if n := min(len(s.records), limit-len(batch.Records)); n > 0 {
			if batch.Records == nil {
				batch.Records = s.records[:n:n]
			} else {
				batch.Records = append(batch.Records, s.records[:n]...)
			}
			last := s.records[n-1]
			b.delivered, b.skipFrom, b.position = last.Offset, last.Offset+1, positionAfter(last)
			bytes := s.bytes * n / len(s.records) // an estimate: measuring the records again costs throughput
			s.records, s.bytes = s.records[n:], s.bytes-bytes
			b.records, b.bytes = b.records-n, b.bytes-bytes
		}
		if len(s.records) == 0 {
			b.position = s.end
			b.segments[0], b.segments = segment{}, b.segments[1:]
		} else if next := s.records[0]; next.Offset > b.position.Offset {
			b.position = kgo.EpochOffset{Epoch: next.LeaderEpoch, Offset: next.Offset}
		}
	}
	batch.Next = b.position.Offset
	batch.Epoch = b.position.Epoch
	return batch
}

func (b *recordBuffer) drop() { b.segments, b.records, b.bytes = nil, 0, 0 }

func (b *recordBuffer) empty() bool { return len(b.segments) == 0 }

func (b *recordBuffer) aboveHighWater(records, bytes int) bool {
	return b.records >= records || b.bytes >= bytes
}

func (b *recordBuffer) belowLowWater(records, bytes int) bool {
	return b.records <= records/2 && b.bytes <= bytes/2
}
