package fetch

import (
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"
)

// segment is a run of fetched records of one partition. Its records share memory, so one of them keeps all alive.
type segment struct {
	records    []*kgo.Record   // not yet delivered
	bytes      int             // the size of records
	memory     int             // what the segment keeps alive
	end        kgo.EpochOffset // after the last record or marker
	arrived    time.Time       // when it was fetched; set only for a Join
	gap        bool            // see Batch.Gap
	inResponse bool            // some records were not compressed, and so point into the broker's response
	started    bool            // Work has received some of its records
}

// The memory of a record and of a header, without their contents.
const (
	recordOverhead = int(unsafe.Sizeof(kgo.Record{}) + unsafe.Sizeof(&kgo.Record{}))
	headerOverhead = int(unsafe.Sizeof(kgo.RecordHeader{}))
)

// RecordMemory returns the memory of a record that shares none with others.
func RecordMemory(r *kgo.Record) int {
	n := recordOverhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += headerOverhead + 2*len(h.Key) + len(h.Value) // kgo copies the key into a string
	}
	return n
}

// newSegment filters transaction markers out of a fetch, in place.
func newSegment(fetched []*kgo.Record, gap, keepMarkers bool) segment {
	s := segment{end: PositionAfter(fetched[len(fetched)-1]), gap: gap}
	kept := 0
	for i, r := range fetched {
		if r.Attrs.IsControl() && !keepMarkers {
			r.Recycle()
			continue
		}
		if kept < i { // storing a pointer is slow while the garbage collector runs
			fetched[kept] = r
		}
		kept++
		s.bytes += RecordMemory(r)
		s.inResponse = s.inResponse || r.Attrs.CompressionType() == 0
	}
	clear(fetched[kept:]) // a marker points into the response
	s.records = fetched[:kept]
	s.memory = s.bytes
	return s
}

// PositionAfter returns where to resume after r.
func PositionAfter(r *kgo.Record) kgo.EpochOffset {
	return kgo.EpochOffset{Epoch: r.LeaderEpoch, Offset: r.Offset + 1}
}

// positionBetween returns where to resume after last, past the unused offsets before next.
func positionBetween(last, next *kgo.Record) kgo.EpochOffset {
	if next.Offset > last.Offset+1 {
		return kgo.EpochOffset{Epoch: next.LeaderEpoch, Offset: next.Offset}
	}
	return PositionAfter(last)
}

// split copies the records into segments that share no memory with the fetch or with each other. Each has at most limit
// bytes, or one record. pooled says that the records come from the user's kgo.WithPools.
func (s segment) split(limit int, pooled bool) []segment {
	var parts []segment
	for rest := s.records; len(parts) == 0 || len(rest) > 0; {
		part := segment{end: s.end, gap: s.gap && len(parts) == 0}
		n := 0
		for ; n < len(rest); n++ {
			size := RecordMemory(rest[n])
			if n > 0 && part.bytes+size > limit {
				part.end = positionBetween(rest[n-1], rest[n])
				break
			}
			part.bytes += size
		}
		part.records = copyRecords(rest[:n], pooled)
		part.memory = part.bytes
		parts = append(parts, part)
		rest = rest[n:]
	}
	return parts
}

// copyRecords returns deep copies. It takes the headers over, which kgo allocates for each record.
func copyRecords(records []*kgo.Record, pooled bool) []*kgo.Record {
	structs := make([]kgo.Record, len(records))
	copies := make([]*kgo.Record, len(records))
	for i, r := range records {
		structs[i] = *r
		copies[i] = &structs[i]
	}
	copyContents(copies)
	if pooled {
		for i, r := range records {
			copies[i].Context = nil // it ties a record to its pool, and Recycle would panic on a copy
			r.Recycle()
		}
	}
	return copies
}

// copyContents moves the keys and values of records into one new array.
func copyContents(records []*kgo.Record) {
	size := 0
	for _, r := range records {
		size += len(r.Key) + len(r.Value)
		for _, h := range r.Headers {
			size += len(h.Value)
		}
	}
	data := make([]byte, 0, size)
	clone := func(b []byte) []byte {
		if b == nil { // null differs from empty
			return nil
		}
		data = append(data, b...)
		return data[len(data)-len(b) : len(data) : len(data)]
	}
	for _, r := range records {
		r.Key = clone(r.Key)
		r.Value = clone(r.Value)
		for i := range r.Headers {
			r.Headers[i].Value = clone(r.Headers[i].Value)
		}
	}
}
