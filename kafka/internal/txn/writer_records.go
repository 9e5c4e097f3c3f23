package txn

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/slotname"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// maxErrors limits how many problems the error of one write lists, which keeps it under 2 KB.
const maxErrors = 5

// contentError marks a record that is invalid on any cluster.
type contentError struct{ error }

func (e contentError) Unwrap() error { return e.error }

// IsInvalidRecord reports whether a write failed for a record that is invalid on any cluster.
func IsInvalidRecord(err error) bool { return errors.As(err, &contentError{}) }

// noTimestamp is the time that kgo gives a fetched record that has none.
var noTimestamp = time.UnixMilli(-1)

func (f *Fence) setDefaultTopic(records []*kgo.Record) {
	for _, r := range records {
		if r != nil && r.Topic == "" {
			r.Topic = f.defaultTopic
		}
	}
}

// checkRecords validates records without contacting a broker.
func (f *Fence) checkRecords(records []*kgo.Record) (errs []error) {
	if len(records) == 0 {
		return []error{ownership.Invalid("records", "none", "must not be empty", "pass at least one record")}
	}
	validTopic := "" // The last valid topic name.
	for i, r := range records {
		if len(errs) >= maxErrors {
			return append(errs[:maxErrors], fmt.Errorf("validation stopped early; the write has %d records", len(records)))
		}
		field := func(name string) string { return fmt.Sprintf("records[%d]%s", i, name) }
		if r == nil {
			errs = append(errs, contentError{ownership.Invalid(field(""), "nil", "must not be nil", "remove it")})
			continue
		}
		if r.Topic == "" || r.Topic != validTopic {
			if err := kclient.CheckTopicName(field(".Topic"), r.Topic); err != nil {
				errs = append(errs, contentError{err})
			} else {
				validTopic = r.Topic
			}
		}
		if n := txnclient.RecordSize(r) + txnclient.BatchHeaderSize; n > f.cfg.MaxBatchBytes && n > f.batchLimits.Of(r.Topic) {
			errs = append(errs, f.tooLarge(field(""), n))
		}
		if !r.Timestamp.IsZero() && (r.Timestamp.Before(noTimestamp) || r.Timestamp.Year() > 9999) {
			errs = append(errs, contentError{ownership.Invalid(field(".Timestamp"), r.Timestamp, "must be from 1970 to 9999", "leave it zero for the current time")})
		}
	}
	return errs
}

// checkInternal checks the size of Tenure's own records, such as changelog entries, because they contain the user's data.
func (f *Fence) checkInternal(records []*kgo.Record) error {
	for _, r := range records {
		if n := txnclient.RecordSize(r) + txnclient.BatchHeaderSize; n > f.cfg.MaxBatchBytes && n > f.batchLimits.Of(r.Topic) {
			return f.tooLarge("an entry of topic "+r.Topic, n)
		}
	}
	return nil
}

func (f *Fence) tooLarge(field string, bytes int) error {
	rule := fmt.Sprintf("must fit into FenceConfig.MaxBatchBytes = %d", f.cfg.MaxBatchBytes)
	return contentError{ownership.Invalid(field, fmt.Sprintf("%d bytes", bytes), rule, "shrink the record, or raise that limit and the topic's max.message.bytes")}
}

// newCall chooses the partition of each record, using metadata that is at most maxAge old.
func (w *Writer) newCall(ctx context.Context, payload write, maxAge time.Duration) (*writeCall, error) {
	c := &writeCall{Value: payload, Size: groupcommit.Size{Rows: len(payload.records)}}
	var errs []error
	topics := map[string]topicLayout{}
	for i, r := range payload.records {
		c.Bytes += txnclient.RecordSize(r)
		if !startsTopic(payload.records, i) {
			continue
		}
		if _, seen := topics[r.Topic]; seen || len(errs) >= maxErrors {
			continue
		}
		replicas, err := w.f.client.Partitions(ctx, r.Topic, maxAge)
		topics[r.Topic] = layoutOf(replicas)
		if errors.Is(err, ownership.ErrInvalid) || txnclient.Classify(err) == txnclient.Rejected {
			errs = append(errs, err)
		} else if err != nil {
			return nil, outageError{err}
		}
	}
	if len(errs) > 0 {
		return nil, errors.Join(errs...)
	}
	return c, usercode.Recover(func() error { return w.partition(&c.Value, topics) })
}

type topicLayout struct {
	replicas []txnclient.Replicas
	writable []int // The partitions with a leader, or nil if all or none have one.
}

func layoutOf(replicas []txnclient.Replicas) topicLayout {
	layout := topicLayout{replicas: replicas}
	if slices.ContainsFunc(replicas, func(r txnclient.Replicas) bool { return r.Leader < 0 }) {
		for at, r := range replicas {
			if r.Leader >= 0 {
				layout.writable = append(layout.writable, at)
			}
		}
	}
	return layout
}

// chooseWritable lets the partitioner choose among the partitions that have a leader. It returns a result that is out of range unchanged,
// and the caller then checks it against all partitions.
func (l topicLayout) chooseWritable(p kgo.TopicPartitioner, r *kgo.Record) int {
	i := p.Partition(r, len(l.writable))
	if i < 0 || i >= len(l.writable) {
		return i
	}
	return l.writable[i]
}

// startsTopic reports whether a record has another topic than the one before it.
func startsTopic(records []*kgo.Record, i int) bool {
	return i == 0 || records[i].Topic != records[i-1].Topic
}

// partition chooses the partition of each record. A record without a timestamp gets the current time only while the partitioner runs,
// because its timestamp must not age while the write is retried.
func (w *Writer) partition(call *write, topics map[string]topicLayout) error {
	var errs []error
	var topic topicLayout
	var partitioner kgo.TopicPartitioner
	now := time.UnixMilli(time.Now().UnixMilli())
	call.partitions = make([]txnclient.TopicPartition, len(call.records))
	if w.f.cfg.Partitioner != nil && len(call.records) > call.internal {
		w.f.producers.partitioning.Lock()
		defer w.f.producers.partitioning.Unlock()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, r := range call.records {
		lacksTimestamp := r.Timestamp.IsZero()
		if lacksTimestamp {
			r.Timestamp = now
		} else {
			r.Timestamp = time.UnixMilli(r.Timestamp.UnixMilli())
		}
		newTopic := startsTopic(call.records, i)
		if newTopic {
			topic = topics[r.Topic]
		}
		n := len(topic.replicas)
		at := int(r.Partition)
		if i < len(call.records)-call.internal {
			if newTopic {
				partitioner = w.partitionerOf(r.Topic)
			}
			if topic.writable == nil || partitioner.RequiresConsistency(r) {
				at = partitioner.Partition(r, n)
			} else {
				at = topic.chooseWritable(partitioner, r)
			}
		}
		if lacksTimestamp {
			r.Timestamp = time.Time{}
		}
		if at < 0 || at >= n {
			err := ownership.Invalid(fmt.Sprintf("records[%d].Partition", i), at,
				fmt.Sprintf("must be from 0 to %d in topic %.60s", n-1, r.Topic), "change the partition or FenceConfig.Partitioner")
			if at < 0 {
				err = contentError{err}
			} else if w.f.client.History.Existed(r.Topic, at) { // The topic was recreated with fewer partitions.
				err = ownership.Recoverable(err)
			}
			errs = append(errs, err)
			if len(errs) >= maxErrors {
				break
			}
			continue
		}
		if topic.replicas[at].Leader < 0 { // Wait outside the queue, so that other writes go on.
			return outageError{fmt.Errorf("%s: %w", slotname.Join(r.Topic, int32(at)), kerr.LeaderNotAvailable)}
		}
		call.partitions[i] = txnclient.TopicPartition{Topic: r.Topic, Partition: int32(at)}
	}
	return errors.Join(errs...)
}

// partitionerOf returns the Writer's partitioner for a topic. The caller holds w.mu.
func (w *Writer) partitionerOf(topic string) kgo.TopicPartitioner {
	if w.partitioners[topic] == nil {
		w.partitioners[topic] = w.f.partitionerOf(topic)
	}
	return w.partitioners[topic]
}

// rotatePartitioners tells sticky partitioners that later records go into new batches.
func (w *Writer) rotatePartitioners() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range w.partitioners {
		if sticky, ok := p.(kgo.TopicPartitionerOnNewBatch); ok {
			sticky.OnNewBatch()
		}
	}
}
