package sqlsink

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/sinks/sinkrun"
)

// ErrRetry marks an error of [Apply] that the record did not cause, such as an unreachable schema registry. The record is
// retried with backoff and does not reach Config.Reject. Known outages of the network, databases and common clients are treated
// the same way without it; docs/reference/failing-work.md lists them.
var ErrRetry = blame.ErrRetry

// ErrBadRecord marks an error of [Apply] that the record caused, such as a parse error. The record reaches Config.Reject at once,
// whatever else the error wraps, and does not count towards Config.MaxConsecutiveRejections.
var ErrBadRecord = blame.ErrBadRecord

// ErrRejected reaches the OnTrouble hooks, together with a *[RecordError], for each record that Config.Reject has handled.
var ErrRejected = blame.ErrRejected

// ErrTooManyRejections blocks a partition at Config.MaxConsecutiveRejections. It reaches the OnTrouble hooks together with the
// *[RecordError] of the record that is being retried.
var ErrTooManyRejections = blame.ErrTooManyRejections

// ErrGroupReset reaches the OnTrouble hooks when the group's offset of a partition was reset or deleted. The sink continues at its
// stored offset, and the error names the "tenure sink seek" command that moves it.
var ErrGroupReset = sinkrun.ErrGroupReset

// RecordError is the error of a record that cannot be written.
type RecordError struct {
	Record *kgo.Record
	Err    error
}

func (e *RecordError) Error() string { return blame.RecordErrorText(e.Record, e.Err) }

func (e *RecordError) Unwrap() error { return e.Err }
