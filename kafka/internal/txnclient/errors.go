package txnclient

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/ownership"
)

// ResponseError is an error code in a broker's response.
type ResponseError struct {
	op      string
	kerr    *kerr.Error
	At      TopicPartition // Zero unless the error is about one partition.
	message string         // The broker's own text, if any.
}

func (e *ResponseError) Error() string {
	about, more := "", ""
	if e.At.Topic != "" {
		about = " " + e.At.String()
	}
	if e.message != "" {
		more = fmt.Sprintf(" (%.300s)", e.message)
	}
	return fmt.Sprintf("%s%s: %s%s; %s", e.op, about, e.kerr.Error(), more, lookup(e.kerr).remedy)
}

// Unwrap returns the kerr error.
func (e *ResponseError) Unwrap() error { return e.kerr }

// Is matches ownership.ErrInvalid if the records or the configuration caused the error. It matches
// ownership.ErrRecoverable for every refusal that the records did not cause.
func (e *ResponseError) Is(target error) bool {
	switch e.kerr {
	case kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord, kerr.InvalidTimestamp,
		kerr.InvalidTopicException, kerr.UnsupportedCompressionType:
		return target == ownership.ErrInvalid
	case kerr.InvalidTransactionTimeout: // An operator can raise the brokers' limit.
		return target == ownership.ErrInvalid || target == ownership.ErrRecoverable
	case kerr.PolicyViolation: // A vendor's rule about records.
		return false
	}
	return target == ownership.ErrRecoverable && lookup(e.kerr).class != Transient
}

var errIncomplete = errors.New("the response omits the topic or partition")

// WrapError names the request that failed, and turns a kerr error into a ResponseError.
func WrapError(op string, err error) error {
	var a *ResponseError
	if err == nil || errors.As(err, &a) {
		return err
	}
	var k *kerr.Error
	if errors.As(err, &k) {
		message := strings.TrimPrefix(err.Error(), k.Error()) // kgo has the broker's text only in its own.
		return &ResponseError{op: op, kerr: k, message: strings.TrimPrefix(message, ": ")}
	}
	return fmt.Errorf("%s: %w", op, err)
}

// CodeError returns the error for a response's error code, or nil.
func CodeError(op string, code int16) error { return partitionError(op, TopicPartition{}, code, nil) }

func partitionError(op string, at TopicPartition, code int16, message *string) error {
	if code == 0 {
		return nil
	}
	return &ResponseError{op: op, kerr: kerr.TypedErrorForCode(code), At: at, message: *cmp.Or(message, new(string))}
}

// ErrTopicRecreated fails the reads and commits of a partition whose topic has another id.
var ErrTopicRecreated = errors.New("the topic was deleted or recreated, so its earlier offsets are invalid")
