package sqlsink

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/records/recordcopy"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
	"github.com/tenure-go/tenure/internal/sinks/sinkrun"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/sqlfence"
)

// errInterrupted ends a batch that the fence would otherwise repeat at the same size.
var errInterrupted = errors.New("a deadlock, a serialization failure or a lost connection has interrupted the batch")

// errMarked stands for an error with ErrBadRecord. The fence would retry a conflict that such an error wraps.
var errMarked = errors.New("the callback has returned ErrBadRecord")

// store writes one partition through its fence.
type store struct {
	*database
	tenure *ownership.Tenure
	writer *sqlfence.Writer
	sizer  *partition.Sizer
	doubts blame.Doubts
}

func (s *store) Position() (*sinkpos.Position, error) {
	return parsePosition(s.writer.Checkpoint())
}

// WasUnfenced is false, because the token and the position are in one row.
func (s *store) WasUnfenced() bool { return false }

func (s *store) Save(ctx context.Context, to sinkpos.Position) error {
	_, err := s.writer.WriteCheckpoint(ctx, to.JSON(), func(context.Context, *sql.Tx) error { return nil })
	return err
}

// Write commits one batch, or rejects the first record. Apply does not say which record has failed, so the Sizer searches for it.
func (s *store) Write(ctx context.Context, records []*kgo.Record, end sinkpos.Position) error {
	after := func(n int) sinkpos.Position {
		if n < len(records) {
			return end.Before(records[n].Offset)
		}
		return end
	}
	var cause blame.Cause
	last := s.sizer.Commit(len(records), func(n int) (a partition.Attempt) {
		a, cause = s.commit(ctx, records[:n], after(n))
		a.Outage = cause == blame.Outage || cause == blame.Doubtful
		return a
	})
	switch first := records[0]; {
	case last.Err == nil:
		s.sink.Limit.AddSuccesses(last.Records)
		s.tenure.Progress()
		return nil
	case !last.Divisible:
		return last.Err
	case cause == blame.Outage:
		return blame.AtRecord(first, fmt.Errorf("applying the record at offset %d: %w", first.Offset, last.Err))
	case cause == blame.Doubtful && s.doubts.TryAgain(first):
		return nil
	default:
		return s.reject(ctx, first, last.Err, after(1))
	}
}

// commit writes one batch, and says what has caused a failure.
func (s *store) commit(ctx context.Context, records []*kgo.Record, after sinkpos.Position) (partition.Attempt, blame.Cause) {
	a := partition.Attempt{Records: len(records)}
	after.Rejections = s.sink.Limit.AfterSuccesses(sinkrun.StoredRejections(s), len(records))
	var calls int
	var applyErr error
	verdict, err := s.writer.WriteCheckpoint(ctx, after.JSON(), func(ctx context.Context, tx *sql.Tx) error {
		if calls > 0 && len(records) > 1 {
			return errInterrupted
		}
		calls++
		if err := s.serial.awaitTurn(ctx, tx); err != nil {
			return err
		}
		began := time.Now()
		applyErr = s.callApply(ctx, tx, records)
		a.Took = time.Since(began)
		if applyErr != nil && blame.Classify(applyErr, nil) == blame.Marked {
			return errMarked
		}
		return applyErr
	})
	mustTakeOver := errors.Is(err, sqlfence.ErrSuperseded) || errors.Is(err, sqlfence.ErrPartialCommit)
	a.Err = err
	a.Divisible = verdict == fence.NotApplied && calls > 0 && ctx.Err() == nil && !mustTakeOver
	a.TooLarge = errors.Is(err, errInterrupted)
	switch {
	case applyErr == nil:
		return a, blame.ClassifyWrite(err, records[0])
	case errors.Is(err, errMarked):
		a.Err = applyErr
	case !errors.Is(err, applyErr), calls > 1 && blame.MayBeClosedConnection(applyErr): // the fence has seen a lost connection
		return a, blame.Outage
	}
	return a, blame.Classify(applyErr, records[0])
}

func (s *store) callApply(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
	defer s.sink.Callback()()
	err := usercode.Call(func() error { return s.apply(ctx, tx, recordcopy.All(records)) })
	if err == nil {
		return nil
	}
	if period := s.serial.observe(err); period > 0 {
		s.sink.Report(s.tenure, ownership.TroubleLimit, fmt.Errorf("after a deadlock, the sink's batches run one at a time for %v; to avoid that, make Apply update shared rows in a fixed order", period))
	}
	return fmt.Errorf("%w", err) // errors.Is cannot find an error whose type is not comparable
}

func (s *store) reject(ctx context.Context, r *kgo.Record, err error, after sinkpos.Position) error {
	cause := &RecordError{Record: recordcopy.Of(r), Err: err}
	return s.sink.Reject(s.tenure, r, cause, sinkrun.StoredRejections(s), func(count blame.Count) error {
		after.Rejections = count
		_, err := s.writer.WriteCheckpoint(ctx, after.JSON(), func(ctx context.Context, tx *sql.Tx) error {
			return s.cfg.Reject(ctx, tx, recordcopy.Of(r), cause)
		})
		return err
	})
}
