package worker

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/records/recordcopy"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/keyorder"
	"github.com/tenure-go/tenure/kafka/internal/slotname"
)

const (
	deadLetterVersion = "1"
	maxErrorHeader    = 1000 // In characters.
)

// reject returns the result of a record that has caused an error: a dead letter, or without a DeadLetterTopic a final error that blocks
// the partition. The limit on consecutive dead letters is applied later, by committable.
func (h *handler) reject(r *kgo.Record, cause error, attempts int) keyorder.Result {
	if isTimer(r) { // The user's hooks will see the record, whose key and value still refer to the state.
		*r = withOwnBytes(r)
	}
	err := h.recordError(r, cause)
	if !h.limit.Enabled { // Without a dead-letter topic the record blocks the partition, so no later record may start.
		_, blocked := h.limit.AfterRejection(blame.Count{}, h.partitionName(r), r, err)
		return keyorder.Result{Input: r, Err: blocked, Final: true}
	}
	letter := h.deadLetter(r, cause)
	result := keyorder.Result{Input: r, Output: []*kgo.Record{letter}, Bytes: fetch.RecordMemory(letter), Err: err, Attempts: int32(attempts)}
	if isTimer(r) {
		result.Writes = h.timerRemoval(r)
	}
	return result
}

// recordError returns a RecordError with a copy of r, because the user's hooks get it.
func (h *handler) recordError(r *kgo.Record, cause error) error {
	return h.cfg.NewRecordError(recordcopy.Of(r), cause)
}

func (h *handler) reportDeadLetter(r keyorder.Result) {
	event := blame.Rejection(h.p.Tenure(), r.Input, fmt.Errorf("%w; it is in the dead-letter topic %s", r.Err, h.cfg.DeadLetterTopic))
	event.Attempt = int(r.Attempts)
	event.Record.DeadLetterTopic = h.cfg.DeadLetterTopic
	h.p.w.Report(event)
}

// partitionName returns the name under which an operator skips a record or a timer.
func (h *handler) partitionName(r *kgo.Record) string {
	if isTimer(r) {
		return h.p.name()
	}
	return slotname.Join(r.Topic, r.Partition)
}

// deadLetter builds the dead letter for a record. It leaves the timestamp unset, so that the dead letter gets the current time; retention
// could delete one with an old timestamp at once. It replaces the headers of an earlier rejection, so that a record that is replayed does
// not grow.
func (h *handler) deadLetter(r *kgo.Record, cause error) *kgo.Record {
	added := []kgo.RecordHeader{
		{Key: "tenure-dead-letter", Value: []byte(deadLetterVersion)},
		{Key: "tenure-group", Value: []byte(h.cfg.Group)},
		{Key: "tenure-topic", Value: []byte(r.Topic)},
		{Key: "tenure-partition", Value: fmt.Append(nil, r.Partition)},
		{Key: "tenure-offset", Value: fmt.Append(nil, r.Offset)},
		{Key: "tenure-timestamp", Value: fmt.Append(nil, r.Timestamp.UnixMilli())},
		{Key: "tenure-error", Value: fmt.Appendf(nil, "%.*v", maxErrorHeader, cause)},
	}
	kept := slices.DeleteFunc(slices.Clone(r.Headers), func(old kgo.RecordHeader) bool {
		return slices.ContainsFunc(added, func(header kgo.RecordHeader) bool { return header.Key == old.Key })
	})
	return &kgo.Record{Topic: h.cfg.DeadLetterTopic, Key: r.Key, Value: r.Value, Headers: append(kept, added...), Context: r.Context}
}
