package sink

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/ownership"
)

// ErrRetry marks an error of [Apply] that the record did not cause, such as an unreachable schema registry. The record is
// retried with backoff and does not reach Config.Reject. Errors of contexts, the network, HTTP and gRPC transports, the
// operating system and Cassandra are treated the same way without it.
var ErrRetry = errors.New("temporary failure")

// ErrRejected reaches the OnTrouble hooks, together with a *[RecordError], for each record that Config.Reject has skipped
// or replaced.
var ErrRejected = errors.New("rejected")

// ErrTooManyRejections blocks a partition at Config.MaxConsecutiveRejections. It reaches the OnTrouble hooks together with the
// *[RecordError] of the record that is being retried.
var ErrTooManyRejections = errors.New("too many consecutive records were rejected")

// RecordError is the error of a record that cannot be written.
type RecordError struct {
	Record *kgo.Record
	Err    error
}

func (e *RecordError) Error() string {
	return fmt.Sprintf("record at offset %d of %s/%d: %.1500v", e.Record.Offset, e.Record.Topic, e.Record.Partition, e.Err)
}

func (e *RecordError) Unwrap() error { return e.Err }

// reject asks Config.Reject about the first record of b, commits the replacement and reports the record to the hooks. before is
// the number of consecutive rejections that precede the record, and commit gets the number to store.
func (s *runner) reject(t *ownership.Tenure, b *backlog, before int, commit func(stmts []cassandra.Statement, rejected int) error) error {
	cause := &RecordError{Record: b.records[0], Err: b.cause}
	if s.cfg.Reject == nil {
		return fmt.Errorf("%w; fix the cause, or set Config.Reject to skip such records", cause)
	}
	rejected := 0
	if limit := s.cfg.MaxConsecutiveRejections; limit > 0 {
		if before >= limit {
			return fmt.Errorf("%w (%d): %w; fix the cause, or raise Config.MaxConsecutiveRejections", ErrTooManyRejections, before, cause)
		}
		rejected = before + 1
	}
	stmts, err := s.cfg.Reject(cause.Record, cause)
	if err == nil {
		err = commit(stmts, rejected)
	}
	if err == nil {
		s.reportTrouble(t, fmt.Errorf("%w: %w", ErrRejected, cause))
		return nil
	}
	if errors.Is(err, cause) {
		return err
	}
	return errors.Join(err, cause)
}

func (s *runner) reportTrouble(t *ownership.Tenure, err error) {
	e := ownership.TroubleEvent{Resource: t.Resource(), Owner: t.Owner(), Attempt: 1, Err: err}
	ownership.Each(s.cfg.Kafka.Hooks, func(h ownership.HookTrouble) { h.OnTrouble(e) })
}
