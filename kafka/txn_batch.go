package kafka

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/bits"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/ownership"
)

// topicPartition is where a record goes.
type topicPartition struct {
	topic     string
	partition int32
}

// batch is what goes to one partition in one request.
type batch struct {
	topicPartition
	records  []*kgo.Record
	calls    []*txnCall // those that the records are of
	sequence int32
	raw      []byte
	offset   int64 // of its first record, once appended; -1: not known
}

// maxRecordOverhead bounds what a record's numbers take in a batch: length,
// attributes, both deltas, and the lengths of key and value and number of headers.
const maxRecordOverhead = 1 + 6*binary.MaxVarintLen32 + binary.MaxVarintLen64

// batchHeader is the size of a batch without records.
const batchHeader = 61

// recordSize bounds what a record takes in a batch.
func recordSize(r *kgo.Record) int {
	n := maxRecordOverhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += 2*binary.MaxVarintLen32 + len(h.Key) + len(h.Value)
	}
	return n
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// transactional is the bit of a batch that belongs to a transaction.
const transactional = 0x10

// encode makes the batch as brokers want it: format 2, transactional, under the
// producer's id and epoch.
func (b *batch) encode(id int64, epoch int16, compressor kgo.Compressor) {
	size := 0
	first, last := b.records[0].Timestamp.UnixMilli(), b.records[0].Timestamp.UnixMilli()
	for _, r := range b.records {
		size += recordSize(r)
		last = max(last, r.Timestamp.UnixMilli())
	}
	body := make([]byte, 0, size)
	for i, r := range b.records {
		body = appendRecord(body, r, r.Timestamp.UnixMilli()-first, i)
	}
	out := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, Attributes: transactional, LastOffsetDelta: int32(len(b.records) - 1),
		FirstTimestamp: first, MaxTimestamp: last, ProducerID: id, ProducerEpoch: epoch,
		FirstSequence: b.sequence, NumRecords: int32(len(b.records)), Records: body,
	}
	if compressor != nil {
		var buf bytes.Buffer
		if small, codec := compressor.Compress(&buf, body); small != nil && len(small) < len(body) {
			out.Records = small
			out.Attributes |= int16(codec)
		}
	}
	out.Length = int32(batchHeader - 12 + len(out.Records))
	raw := out.AppendTo(make([]byte, 0, batchHeader+len(out.Records)))
	binary.BigEndian.PutUint32(raw[17:], crc32.Checksum(raw[21:], castagnoli))
	b.raw, b.offset = raw, -1
}

func appendRecord(dst []byte, r *kgo.Record, timestamp int64, i int) []byte {
	size := 1 + varintLen(timestamp) + varintLen(int64(i)) + bytesLen(r.Key) + bytesLen(r.Value) + varintLen(int64(len(r.Headers)))
	for _, h := range r.Headers {
		size += varintLen(int64(len(h.Key))) + len(h.Key) + bytesLen(h.Value)
	}
	dst = binary.AppendVarint(dst, int64(size))
	dst = append(dst, 0)
	dst = binary.AppendVarint(dst, timestamp)
	dst = binary.AppendVarint(dst, int64(i))
	dst = appendBytes(dst, r.Key)
	dst = appendBytes(dst, r.Value)
	dst = binary.AppendVarint(dst, int64(len(r.Headers)))
	for _, h := range r.Headers {
		dst = binary.AppendVarint(dst, int64(len(h.Key)))
		dst = append(dst, h.Key...)
		dst = appendBytes(dst, h.Value)
	}
	return dst
}

// appendBytes writes nil as null, which is not the same as nothing: a null value is
// a tombstone.
func appendBytes(dst, b []byte) []byte {
	if b == nil {
		return binary.AppendVarint(dst, -1)
	}
	return append(binary.AppendVarint(dst, int64(len(b))), b...)
}

func bytesLen(b []byte) int {
	if b == nil {
		return 1
	}
	return varintLen(int64(len(b))) + len(b)
}

func varintLen(v int64) int {
	z := uint64(v)<<1 ^ uint64(v>>63)
	return max(1, (bits.Len64(z)+6)/7)
}

// checkRecords reports every fault of what a caller wants to write that can be seen
// without a broker.
func (f *Fence) checkRecords(records []*kgo.Record) (faults []error) {
	if len(records) == 0 {
		return []error{ownership.Invalid("records", "none", "must hold at least one", "write something; offsets alone are committed without a transaction")}
	}
	good := "" // the last topic's name that was checked
	for i, r := range records {
		if len(faults) >= maxFaults {
			return append(faults[:maxFaults], fmt.Errorf("and perhaps more, of %d records", len(records)))
		}
		field := func(name string) string { return fmt.Sprintf("records[%d]%s", i, name) }
		if r == nil {
			faults = append(faults, ownership.Invalid(field(""), "nil", "must not be nil", "remove it"))
			continue
		}
		if r.Topic == "" || r.Topic != good {
			if err := checkTopicName(field(".Topic"), r.Topic); err != nil {
				faults = append(faults, err)
			} else {
				good = r.Topic
			}
		}
		if n := recordSize(r) + batchHeader; n > f.cfg.MaxBatchBytes {
			faults = append(faults, ownership.Invalid(field(""), fmt.Sprintf("%d bytes", n),
				fmt.Sprintf("must fit into FenceConfig.MaxBatchBytes = %d", f.cfg.MaxBatchBytes), "write less in one record, or raise that together with max.message.bytes of the topic"))
		}
		if !r.Timestamp.IsZero() && (r.Timestamp.Before(time.UnixMilli(0)) || r.Timestamp.Year() > 9999) {
			faults = append(faults, ownership.Invalid(field(".Timestamp"), r.Timestamp, "must be from 1970 to 9999", "leave it zero for the present"))
		}
	}
	return faults
}

// maxFaults is how many faults of one write are told.
const maxFaults = 5
