package blame

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/ownership"
)

// Packages kafka, sink and sqlsink export and describe these errors.
var (
	ErrRejected          = errors.New("rejected")
	ErrTooManyRejections = errors.New("too many consecutive records were rejected")
)

// ErrDeadLetterRefused marks the failure of a Worker's dead-letter topic.
var ErrDeadLetterRefused = errors.New("its dead letter was refused")

// recordFailure is an error that stops a partition at one record.
type recordFailure struct {
	error
	offset int64
	timer  sinkctl.Timer
	bad    bool // the record caused it
}

func (e recordFailure) Unwrap() error { return e.error }

// AtRecord marks an error that stops a partition at a record, although the record is not known to be its cause.
func AtRecord(r *kgo.Record, err error) error {
	outageOnlyForEOF := Classify(err, r) == Outage && Classify(err, nil) != Outage
	if outageOnlyForEOF {
		err = fmt.Errorf("%w; EOF counts as a closed connection, so wrap it with ErrBadRecord if the record is truncated", err)
	}
	return recordFailure{error: err, offset: r.Offset, timer: sinkctl.TimerOf(r)}
}

// OnRecord marks an error that stops a partition at the record that has caused it.
func OnRecord(r *kgo.Record, err error) error {
	return recordFailure{error: err, offset: r.Offset, timer: sinkctl.TimerOf(r), bad: true}
}

// RecordOf returns the offset at which an error stops a partition, or -1, and whether that record has caused it.
func RecordOf(err error) (offset int64, bad bool) {
	if at, ok := errors.AsType[recordFailure](err); ok {
		return at.offset, at.bad
	}
	return -1, false
}

// TimerOf is RecordOf for a timer.
func TimerOf(err error) (_ sinkctl.Timer, bad bool) {
	at, _ := errors.AsType[recordFailure](err)
	return at.timer, at.bad
}

// IsAtRecord reports whether an error stops a partition at one record.
func IsAtRecord(err error) bool {
	_, ok := errors.AsType[recordFailure](err)
	return ok
}

// RecordErrorText is the text of a RecordError. It is valid UTF-8 without NUL, so that Reject can store it in a text column.
func RecordErrorText(r *kgo.Record, err error) string {
	text := fmt.Sprintf("record at offset %d of %s/%d: %.1500v", r.Offset, r.Topic, r.Partition, err)
	if timer := sinkctl.TimerOf(r); timer != "" {
		text = fmt.Sprintf("%s: %.1500v", timer.Describe(), err)
	}
	text = strings.ToValidUTF8(text, "?")
	return strings.ReplaceAll(text, "\x00", "?")
}

// Describe names the kind of an error without its text, which may quote a record. kind is what a database calls it, or "".
func Describe(err error, kind string) string {
	for _, known := range []error{ErrTooManyRejections, ErrDeadLetterRefused} {
		if errors.Is(err, known) {
			return known.Error()
		}
	}
	if kind != "" {
		return kind
	}
	if kafkaErr, ok := errors.AsType[*kerr.Error](err); ok {
		return fmt.Sprint("Kafka error ", kafkaErr.Message)
	}
	switch {
	case errors.Is(err, usercode.ErrPanicked):
		return "a callback panicked"
	case errors.Is(err, ErrRetry):
		return "a callback returned ErrRetry"
	case errors.Is(err, ownership.ErrUnknown):
		return "the outcome of a write is unknown"
	case errors.Is(err, context.DeadlineExceeded):
		return "a request timed out"
	}
	return ""
}

// Rejection returns the event of a record that was rejected.
func Rejection(t *ownership.Tenure, r *kgo.Record, cause error) ownership.TroubleEvent {
	return ownership.TroubleEvent{
		Kind:     ownership.TroubleDeadLetter,
		Resource: t.Resource(),
		Owner:    t.Owner(),
		Attempt:  1,
		Record:   &ownership.TroubleRecord{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset},
		Err:      fmt.Errorf("%w: %w", ErrRejected, cause),
	}
}
