package fetch

import (
	"bytes"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/fencing/flow"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// meter limits the memory of the fetches inside the client. kgo decodes a whole response at once and limits only its
// size on the wire, so the meter has two means:
//
//  1. It measures how much responses grow when decoded, and sizes the next requests to fill half of the limit.
//  2. If responses reach the limit anyway, it refuses to decompress more. kgo then returns the batches before the refused
//     one, and fetches the rest again.
//
// It also applies the limits of the pacer. It is the client's decompressor and one of its hooks.
type meter struct {
	limit        int64
	decompressor kgo.Decompressor
	pacer        pacer
	minBytes     int64 // The user's kgo.FetchMinBytes. A broker that waits for them looks like a slow link.
	// The user's kgo.FetchMaxBytes and kgo.FetchMaxPartitionBytes, which the meter only lowers.
	maxBytes, maxPartitionBytes int64

	mu              sync.Mutex
	cl              *kgo.Client
	responses       map[int32]*fetchResponse // the latest of each broker; kgo holds no other
	unopened        int                      // responses that have had no batch decompressed
	expansion       float64                  // decoded bytes per byte on the wire: a maximum that decays
	perRecord       int64                    // memory that a record takes beyond its encoded size
	largestBatch    int64                    // on the wire
	partitionTarget int64                    // decoded bytes to ask for per partition
}

type fetchResponse struct {
	size, previousSize int
	read, decoded      int64 // of the batches so far, on the wire and in memory
	updated            time.Time
}

const (
	// initialExpansion keeps the first fetches small, while nothing is known about the records.
	initialExpansion = 256
	// typicalHeaderKey is the memory of the string that kgo makes of a header's key.
	typicalHeaderKey = 16
	// responseLifetime is how long a response counts as held by the client. The poll loop takes it sooner.
	responseLifetime = time.Second
)

var errFetchLimit = errors.New("the fetched records have reached their memory limit")

// newMeter takes the user's settings from a client that has the user's options.
func newMeter(limit int64, user *kgo.Client, window *flow.Window) *meter {
	minBytes, _ := user.OptValue(kgo.FetchMinBytes).(int32)
	decompressor, _ := user.OptValue(kgo.WithDecompressor).(kgo.Decompressor)
	maxBytes, _ := user.OptValue(kgo.FetchMaxBytes).(int32)
	maxPartitionBytes, _ := user.OptValue(kgo.FetchMaxPartitionBytes).(int32)
	return &meter{
		limit: limit, decompressor: decompressor, maxBytes: int64(maxBytes), maxPartitionBytes: int64(maxPartitionBytes),
		pacer: pacer{window: window, expected: map[int32]*flow.Entry{}}, minBytes: int64(minBytes),
		responses: map[int32]*fetchResponse{}, expansion: initialExpansion, perRecord: int64(recordOverhead),
	}
}

func (m *meter) OnNewClient(cl *kgo.Client) { m.cl = cl }

func (m *meter) OnBrokerRead(broker kgo.BrokerMetadata, key int16, size int, _, took time.Duration, err error) {
	if key != kmsg.Fetch.Int16() || err != nil {
		return
	}
	m.pacer.received(m.cl.Context(), broker.NodeID, size, took)
	m.mu.Lock()
	defer m.mu.Unlock()
	next := &fetchResponse{size: size, updated: time.Now()}
	if previous := m.responses[broker.NodeID]; previous != nil {
		next.previousSize = previous.size
	}
	m.responses[broker.NodeID] = next
	m.unopened = min(m.unopened+1, len(m.responses))
}

func (m *meter) OnFetchBatchRead(broker kgo.BrokerMetadata, _ string, _ int32, batch kgo.FetchBatchMetrics) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.responses[broker.NodeID]
	if r == nil || batch.NumRecords == 0 {
		return
	}
	if r.read == 0 {
		m.expansion *= 0.75
	}
	size := int64(batch.CompressedBytes + txnclient.BatchHeaderSize)
	m.largestBatch = max(m.largestBatch, size)
	r.read += size
	r.decoded += int64(batch.NumRecords) * m.perRecord
	if batch.CompressionType != 0 {
		r.decoded += int64(batch.UncompressedBytes)
	}
	r.updated = time.Now()
	// A few bytes that compress well say little about a full response.
	sample := max(r.read, m.limit/2048)
	m.expansion = max(m.expansion, 1+float64(r.decoded)/float64(sample))
	m.resize()
}

// Decompress implements kgo.Decompressor.
func (m *meter) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if !m.admitBatch() {
		return nil, errFetchLimit
	}
	out, err := m.decompressor.Decompress(src, codec)
	if cap(out) > len(out)+len(out)/4 { // a codec that does not know the size in advance grows its buffer
		out = bytes.Clone(out)
	}
	var first kmsg.Record
	if first.UnsafeReadFrom(out) == nil {
		m.sampleHeaders(len(first.Headers))
	}
	return out, err
}

// admitBatch admits one batch per response regardless of the limit, so that every broker and any batch make progress.
func (m *meter) admitBatch() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.unopened > 0 {
		m.unopened--
		return true
	}
	var held int64
	now := time.Now()
	for _, r := range m.responses {
		if now.Sub(r.updated) < responseLifetime {
			held += int64(r.size) + r.decoded
		}
	}
	return held < m.limit
}

// resize sets the size of the next requests. The caller holds mu.
func (m *meter) resize() {
	brokers := float64(max(1, len(m.responses)))
	// Uncompressed batches cannot be refused, so leave room for records that suddenly get smaller.
	total := int64(float64(m.limit/2) / max(2, m.expansion) / brokers)
	total = max(1, min(total, m.maxBytes, max(m.minBytes, m.pacer.responseBytes(m.largestBatch))))
	// A broker skips a partition whose next batch exceeds this size, unless it is the first in the response. Its fetch
	// session keeps the size until the partition has returned records, so a guess must not be too low.
	partition := m.maxPartitionBytes
	if m.largestBatch > 0 {
		wanted := int64(float64(m.partitionTarget) / m.expansion)
		partition = min(partition, max(wanted, m.largestBatch+m.largestBatch/8))
	}
	m.cl.UpdateFetchMaxBytes(int32(total), int32(partition))
}

func (m *meter) setPartitionTarget(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.partitionTarget = bytes
	m.resize()
}

// sampleHeaders accounts for records with n headers, which kgo's hook does not report.
func (m *meter) sampleHeaders(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	perRecord := int64(recordOverhead + n*(headerOverhead+typicalHeaderKey))
	m.perRecord = max(perRecord, m.perRecord-(m.perRecord-perRecord)/4)
}

// largestResponse bounds the size of the response that a polled record came from. Its broker has sent at most one since.
func (m *meter) largestResponse() (size int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.responses {
		size = max(size, r.size, r.previousSize)
	}
	return size
}
