package sink

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/records/recordcopy"
	"github.com/tenure-go/tenure/ownership"
)

// ErrRetry marks an error of [Apply] that the record did not cause, such as an unreachable schema registry. The record is
// retried with backoff and does not reach Config.Reject. Known outages of the network, databases and common clients are treated
// the same way without it; docs/reference/failing-work.md lists them.
var ErrRetry = blame.ErrRetry

// ErrBadRecord marks an error of [Apply] that the record caused, such as a parse error. The record reaches Config.Reject at once,
// whatever else the error wraps, and does not count towards Config.MaxConsecutiveRejections.
var ErrBadRecord = blame.ErrBadRecord

// ErrRejected reaches the OnTrouble hooks, together with a *[RecordError], for each record that Config.Reject has skipped
// or replaced.
var ErrRejected = blame.ErrRejected

// ErrTooManyRejections blocks a partition at Config.MaxConsecutiveRejections. It reaches the OnTrouble hooks together with the
// *[RecordError] of the record that is being retried.
var ErrTooManyRejections = blame.ErrTooManyRejections

// RecordError is the error of a record that cannot be written.
type RecordError struct {
	Record *kgo.Record
	Err    error
}

func (e *RecordError) Error() string {
	return blame.RecordErrorText(e.Record, e.Err)
}

func (e *RecordError) Unwrap() error { return e.Err }

// reject asks Config.Reject about the first record of b, commits the replacement and reports the record to the hooks. before is
// the count of rejections at the record, and commit gets the count to store.
func (s *runner) reject(t *ownership.Tenure, b *backlog, before blame.Count, commit func([]cassandra.Statement, blame.Count) error) error {
	r := b.records[0]
	cause := &RecordError{Record: recordcopy.Of(r), Err: b.cause}
	return s.sink.Reject(t, r, cause, before, func(count blame.Count) error {
		stmts, err := s.cfg.Reject(recordcopy.Of(r), cause)
		if err != nil {
			return err
		}
		return commit(stmts, count)
	})
}
