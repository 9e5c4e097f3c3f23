package recordcopy

import "github.com/twmb/franz-go/pkg/kgo"

const (
	maxChunkRecords = 64
	// maxChunkBytes limits the memory that the copies of one chunk refer to. They share one allocation, so each copy keeps the memory of
	// the others alive.
	maxChunkBytes = 128 << 10
)

// Chunks allocates copies of records in chunks, for one call at a time. A nil pointer allocates each on its own.
type Chunks struct {
	records  []kgo.Record
	pointers []*kgo.Record
	used     int // The copies in the current chunk.
	bytes    int // The memory that those copies refer to.
}

// Of is [Of], but allocates from the chunk. bytes is the memory that the record refers to, and must be positive.
func (c *Chunks) Of(r *kgo.Record, bytes int) *kgo.Record {
	if c == nil {
		return Of(r)
	}
	if c.used == len(c.records) || c.bytes >= maxChunkBytes {
		size := min(2*c.used+2, maxChunkRecords, maxChunkBytes/bytes+1)
		*c = Chunks{records: make([]kgo.Record, size), pointers: make([]*kgo.Record, size/2)}
	}
	copied := &c.records[c.used]
	c.used++
	c.bytes += bytes
	copyTo(copied, r, nil)
	return copied
}

// Slice returns n nil pointers.
func (c *Chunks) Slice(n int) []*kgo.Record {
	if c == nil || n > len(c.pointers) {
		return make([]*kgo.Record, n)
	}
	s := c.pointers[:n:n]
	c.pointers = c.pointers[n:]
	return s
}
