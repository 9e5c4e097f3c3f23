package kafka

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
)

// ErrRecordsLost is reported to OnTrouble when records were deleted or truncated from the log before the worker read
// them. The worker continues with the records that remain.
var ErrRecordsLost = fetch.ErrRecordsLost

// ErrRetry marks an error of WorkerConfig.Handle that the record did not cause, such as an HTTP status 503. The record is retried
// with backoff and never becomes a dead letter. Known outages of the network, databases and common clients are treated the same
// way without it; docs/reference/failing-work.md lists those clients.
//
// Of SQL errors, the classes 22, 23, 44 and 54, RAISE EXCEPTION, SIGNAL 45000, sql.ErrNoRows and failed conversions blame the
// record. The gRPC statuses Unavailable, DeadlineExceeded, Canceled, ResourceExhausted, Aborted, Internal, Unimplemented,
// Unauthenticated and PermissionDenied are outages, unless the message is too large or cannot be encoded. So are the statuses 407,
// 408, 429, 502 to 504, 507, 511 and 521 to 526 of the cloud SDKs, and on AWS also other 5xx, throttling, refused credentials or
// permissions, and a missing bucket. io.EOF is an outage if the record has a value, but io.ErrUnexpectedEOF and redis.Nil are not.
var ErrRetry = blame.ErrRetry

// ErrBadRecord marks an error of WorkerConfig.Handle that the record caused, such as a parse error. The record becomes a dead
// letter at once, whatever else the error wraps, and does not count towards WorkerConfig.MaxConsecutiveRejections.
var ErrBadRecord = blame.ErrBadRecord

// ErrRejected reaches the OnTrouble hooks, together with a *[RecordError], for each record that has gone to
// WorkerConfig.DeadLetterTopic.
var ErrRejected = blame.ErrRejected

// ErrTooManyRejections blocks a partition at WorkerConfig.MaxConsecutiveRejections. It reaches the OnTrouble hooks together with
// the *[RecordError] of the record that is being retried.
var ErrTooManyRejections = blame.ErrTooManyRejections

// RecordError is the error of a record on which WorkerConfig.Handle or OnTimer has failed.
type RecordError struct {
	Record *kgo.Record
	Err    error
}

func (e *RecordError) Error() string { return blame.RecordErrorText(e.Record, e.Err) }

func (e *RecordError) Unwrap() error { return e.Err }
