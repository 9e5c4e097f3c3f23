package txnclient

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TopicPartition identifies a partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

func (tp TopicPartition) String() string { return tp.Topic + "/" + strconv.Itoa(int(tp.Partition)) }

// Batch is a record batch for one partition.
type Batch struct {
	TopicPartition
	Records  []*kgo.Record
	Count    int    // Of the records.
	Bytes    int    // An upper bound of the uncompressed size.
	raw      []byte // From getBuffer, until the batch is appended.
	attempts int
	metrics  kgo.ProduceBatchMetrics
	Offset   int64    // Base offset once appended; -1 if unknown.
	Replicas Replicas // At the last attempt.

	HasOwnTimestamp              bool // One of the records has a Timestamp.
	firstTimestamp, maxTimestamp int64
}

// NewBatch returns a batch without records.
func NewBatch(at TopicPartition) *Batch { return &Batch{TopicPartition: at, Bytes: BatchHeaderSize} }

// maxRecordOverhead bounds the encoded size of a record's lengths, deltas and attributes.
const maxRecordOverhead = 1 + 6*binary.MaxVarintLen32 + binary.MaxVarintLen64

// BatchHeaderSize is the size of a batch without records.
const BatchHeaderSize = 61

// RecordSize returns an upper bound of a record's encoded size.
func RecordSize(r *kgo.Record) int {
	n := maxRecordOverhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += 2*binary.MaxVarintLen32 + len(h.Key) + len(h.Value)
	}
	return n
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// transactional is the batch attribute that marks a transaction.
const transactional = 0x10

var compressionBuffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// Append encodes a record in message format 2. Bytes and Count must already describe the whole batch. A record without a Timestamp
// is encoded with now.
func (b *Batch) Append(r *kgo.Record, now time.Time) {
	timestamp := now.UnixMilli()
	if !r.Timestamp.IsZero() {
		timestamp = r.Timestamp.UnixMilli()
		b.HasOwnTimestamp = true
	}
	if b.Records == nil {
		b.Records = make([]*kgo.Record, 0, b.Count)
		b.raw = getBuffer(b.Bytes)[:BatchHeaderSize]
		b.firstTimestamp = timestamp
		b.maxTimestamp = timestamp
	}
	b.maxTimestamp = max(b.maxTimestamp, timestamp)
	b.raw = appendRecord(b.raw, r, timestamp-b.firstTimestamp, int32(len(b.Records)))
	b.Records = append(b.Records, r)
}

// Finish compresses the appended records, and encodes the header.
func (b *Batch) Finish(p ProducerID, sequence int32, compressor kgo.Compressor) {
	raw := b.raw
	out := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, Attributes: transactional, LastOffsetDelta: int32(len(b.Records) - 1),
		FirstTimestamp: b.firstTimestamp, MaxTimestamp: b.maxTimestamp, ProducerID: p.ID, ProducerEpoch: p.Epoch,
		FirstSequence: sequence, NumRecords: int32(len(b.Records)),
	}
	b.metrics = kgo.ProduceBatchMetrics{NumRecords: len(b.Records), UncompressedBytes: len(raw) - BatchHeaderSize}
	if compressor != nil {
		buf := compressionBuffers.Get().(*bytes.Buffer)
		defer compressionBuffers.Put(buf)
		buf.Reset()
		body := raw[BatchHeaderSize:]
		if small, codec := compressor.Compress(buf, body); small != nil && len(small) < len(body) {
			defer putBuffer(raw)
			raw = getBuffer(BatchHeaderSize + len(small))[:BatchHeaderSize]
			raw = append(raw, small...)
			out.Attributes |= int16(codec)
			b.metrics.CompressionType = uint8(codec)
		}
	}
	b.metrics.CompressedBytes = len(raw) - BatchHeaderSize
	out.Length = int32(len(raw) - 12)
	out.AppendTo(raw[:0]) // Without records, out is only the header.
	binary.BigEndian.PutUint32(raw[17:], crc32.Checksum(raw[21:], castagnoli))
	b.raw, b.Offset = raw, -1
}

// appendRecord encodes a record in one pass. kmsg.Record would need a second one to find its length.
func appendRecord(dst []byte, r *kgo.Record, timestampDelta int64, offsetDelta int32) []byte {
	sized := func(n int) int { return kbin.VarintLen(int32(n)) + n }
	size := 1 + kbin.VarlongLen(timestampDelta) + kbin.VarintLen(offsetDelta) +
		sized(len(r.Key)) + sized(len(r.Value)) + kbin.VarintLen(int32(len(r.Headers)))
	for _, h := range r.Headers {
		size += sized(len(h.Key)) + sized(len(h.Value))
	}
	dst = append(kbin.AppendVarint(dst, int32(size)), 0)
	dst = kbin.AppendVarlong(dst, timestampDelta)
	dst = kbin.AppendVarint(dst, offsetDelta)
	dst = kbin.AppendVarintBytes(dst, r.Key)
	dst = kbin.AppendVarintBytes(dst, r.Value)
	dst = kbin.AppendVarint(dst, int32(len(r.Headers)))
	for _, h := range r.Headers {
		dst = kbin.AppendVarintBytes(kbin.AppendVarintString(dst, h.Key), h.Value)
	}
	return dst
}
