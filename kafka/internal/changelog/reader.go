// Package changelog reads a compacted topic that transactions write.
//
// No offset that the brokers list is a safe end for such a read. The last stable offset can be below a committed record, and a
// deposed leader can report an old high watermark. So the caller commits a [Barrier] and reads up to it. A deposed leader cannot
// acknowledge that write, and a read_committed fetch cannot reach it until all earlier transactions have ended.
package changelog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/fencing/flow"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// BarrierKey is reserved. It has the version of the format.
const BarrierKey = "\x00tenure/1 barrier"

// Barrier commits a tombstone with the reserved key, and returns the offset after it.
func Barrier(at txnclient.TopicPartition, commit func(*kgo.Record) error) (end int64, _ error) {
	barrier := &kgo.Record{Topic: at.Topic, Partition: at.Partition, Key: []byte(BarrierKey), Offset: -1}
	for barrier.Offset < 0 { // A broker may not know the offset of a batch that it has received twice.
		if err := commit(barrier); err != nil {
			return 0, fmt.Errorf("writing a barrier to %s: %w", at, err)
		}
	}
	return barrier.Offset + 1, nil
}

const (
	// Patience is how long a Read continues without progress.
	Patience = 10 * time.Second
	// fetchBytes and fetchesPerBroker bound the memory of all reads.
	fetchBytes       = 1 << 20
	fetchesPerBroker = 3
)

// ErrOpenTransaction matches the error of a Read that has waited for another producer.
var ErrOpenTransaction = errors.New("an open transaction")

// Reader is safe for concurrent use. Its fetches have their own connections, and the user's record hooks do not see them.
type Reader struct {
	client       *txnclient.Client // For metadata.
	fetches      *kgo.Client
	decompressor kgo.Decompressor
	window       *flow.Window
	closeOnce    wake.Once

	mu      sync.Mutex
	permits map[int32]ctxutil.Mutex // By broker.
}

// NewReader sends no request. opts are the user's. Close the Reader before client.
func NewReader(client *txnclient.Client, opts []kgo.Opt) (*Reader, error) {
	fetches, err := kclient.New(client.Timeout, opts, client.Versions())
	if err != nil {
		return nil, err
	}
	decompressor, _ := fetches.OptValue(kgo.WithDecompressor).(kgo.Decompressor)
	return &Reader{client: client, fetches: fetches, decompressor: decompressor, window: flow.NewWindow(client.Timeout/2, 0), permits: map[int32]ctxutil.Mutex{}}, nil
}

// Close closes the connections. It may be called again.
func (r *Reader) Close() { r.closeOnce.Do(r.fetches.Close) }

// Apply receives the committed records of one fetch, including barriers, and the offset after that fetch. The records share their
// memory, so it should copy what it keeps.
type Apply func(records []*kgo.Record, next int64) error

// Read passes the records from an offset on to apply, until it has reached or passed end. It starts at the start of the log if
// that is later. It fails after Patience without progress, and the caller can then continue at the last next.
//
// Read does not detect that the topic was recreated.
func (r *Reader) Read(ctx context.Context, at txnclient.TopicPartition, from, end int64, apply Apply) error {
	advanced := time.Now()
	maxAge := txnclient.MetadataMaxAge
	for backoff := txnclient.Backoff(); from < end; {
		next, err := r.readOnce(ctx, at, from, maxAge, apply)
		if next > from {
			if err != nil {
				return err
			}
			from = next
			advanced = time.Now()
			backoff.Reset()
			continue
		}
		if txnclient.Classify(err) != txnclient.Transient || time.Since(advanced) >= Patience {
			return r.explain(ctx, at, from, err)
		}
		maxAge = txnclient.MetadataMinAge
		if cancelled := backoff.Wait(ctx); cancelled != nil {
			return fmt.Errorf("reading %s: %w: %w", at, cancelled, err)
		}
	}
	return nil
}

func (r *Reader) explain(ctx context.Context, at txnclient.TopicPartition, offset int64, err error) error {
	if errors.Is(err, ErrOpenTransaction) {
		return fmt.Errorf("%s waits at offset %d for %w of %s; it continues when that transaction ends or times out, "+
			"and 'kafka-transactions.sh find-hanging' shows whether it hangs", at, offset, err, r.client.ProducerAt(ctx, at, offset))
	}
	return fmt.Errorf("reading %s at offset %d: %w", at, offset, err)
}

var errShortLog = errors.New("the leader's log ends before the barrier; check the partition's replicas")

// readOnce applies one fetch. If it has advanced, its error is that of apply.
func (r *Reader) readOnce(ctx context.Context, at txnclient.TopicPartition, from int64, maxAge time.Duration, apply Apply) (next int64, _ error) {
	leader, err := r.client.Leader(ctx, at, maxAge)
	if err != nil {
		return from, err
	}
	permits := r.permitsOf(leader)
	if err := permits.Lock(ctx); err != nil {
		return from, err
	}
	defer permits.Unlock()
	response, err := r.fetch(ctx, leader, at, from)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		start, err := r.client.LogStart(ctx, at)
		if err != nil || start <= from {
			return from, cmp.Or(err, errShortLog)
		}
		return start, apply(nil, start)
	}
	if err != nil {
		return from, err
	}
	options := kgo.ProcessFetchPartitionOpts{Offset: from, IsolationLevel: kgo.ReadCommitted(), Topic: at.Topic, Partition: at.Partition}
	fetched, next := kgo.ProcessFetchPartition(options, response, r.decompressor, nil)
	switch {
	case fetched.Err != nil:
		return from, fetched.Err
	case next > from:
		return next, apply(fetched.Records, next)
	case response.LastStableOffset < response.HighWatermark:
		return from, ErrOpenTransaction
	}
	return from, errShortLog
}

func (r *Reader) permitsOf(broker int32) ctxutil.Mutex {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.permits[broker] == nil {
		r.permits[broker] = make(ctxutil.Mutex, fetchesPerBroker)
	}
	return r.permits[broker]
}

// fetch does not let the broker wait for records, because that would delay the other fetches of the connection.
func (r *Reader) fetch(ctx context.Context, leader int32, at txnclient.TopicPartition, from int64) (*kmsg.FetchResponseTopicPartition, error) {
	size := min(r.window.Size(), fetchBytes)
	transfer, err := r.window.Start(ctx, size)
	if err != nil {
		return nil, err
	}
	defer transfer.End()
	broker := r.fetches.Broker(int(leader))
	sent := time.Now()
	response, err := txnclient.FetchCommitted(at, from, int32(size)).RequestWith(ctx, broker)
	if err != nil {
		return nil, txnclient.WrapError("Fetch", err)
	}
	fetched, err := txnclient.FetchedPartition(at, response)
	if err == nil {
		r.window.Delivered(transfer, len(fetched.RecordBatches), time.Since(sent))
	} else if errors.Is(err, ownership.ErrThrottled) { // A broker sends nothing if the response would exceed the quota.
		r.window.Refuse(size)
	}
	return fetched, err
}
