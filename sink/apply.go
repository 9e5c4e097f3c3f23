package sink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/records/recordcopy"
	"github.com/tenure-go/tenure/ownership"
)

// applier turns records into commits on one store.
type applier struct {
	s      *runner
	store  store
	tenure *ownership.Tenure
	state  stateCache
	sizer  *partition.Sizer
	doubts blame.Doubts
	wrote  bool // a commit has succeeded

	lastCommit time.Duration // how long it took, with any result
}

func (s *runner) newApplier(to store, t *ownership.Tenure, key []any) *applier {
	return &applier{s: s, store: to, tenure: t, sizer: s.sink.NewSizer(t), state: &singleState{s: s, state: State{Key: key, Tenure: t, store: to}}}
}

// backlog holds the records of a batch that are not done yet.
type backlog struct {
	records []*kgo.Record
	end     position
	cause   error // why the first record must be rejected, or nil
	began   time.Time
}

// errBatchTime ends a write that has stored a part of its records, so that the sink can report its progress and stop in time.
var errBatchTime = errors.New("the batch has reached its time limit")

// checkTime returns nil at its first call.
func (b *backlog) checkTime() error {
	if b.began.IsZero() {
		b.began = time.Now()
	} else if isOverdue(b.began) {
		return errBatchTime
	}
	return nil
}

func isOverdue(began time.Time) bool { return time.Since(began) >= partition.BatchTime }

// after returns the position once the first n records are done, without a count of rejections.
func (b *backlog) after(n int) position {
	if n == len(b.records) {
		return b.end
	}
	return b.end.before(b.records[n].Offset)
}

// skip removes the first record after its rejection.
func (b *backlog) skip() {
	b.records = b.records[1:]
	b.cause = nil
}

// write is a writeFunc. It stops after a rejection.
func (a *applier) write(ctx context.Context, records []*kgo.Record, end position) error {
	b := &backlog{records: records, end: end}
	if err := a.writeUntilRejection(ctx, b); err != nil || b.cause == nil {
		return err
	}
	return a.s.reject(a.tenure, b, a.store.position().rejections(), func(stmts []cassandra.Statement, count blame.Count) error {
		return a.store.commit(ctx, b.after(1).withRejections(count), stmts...)
	})
}

// writeUntilRejection commits records until b is empty or has a cause.
func (a *applier) writeUntilRejection(ctx context.Context, b *backlog) error {
	for len(b.records) > 0 {
		if err := cmp.Or(context.Cause(ctx), b.checkTime()); err != nil {
			return err
		}
		offered := b.records[:a.sizer.Next(len(b.records))]
		apply, n, err := a.state.load(ctx, offered)
		if err != nil {
			return err
		}
		writes, cause := a.statements(ctx, apply, offered[:n])
		if len(writes) < len(offered) {
			a.sizer.Restart(len(writes))
		}
		done, err := a.commitAll(ctx, writes, b.after)
		b.records = b.records[done:]
		switch {
		case blame.ClassifyWrite(err, nil) != blame.Outage:
			cause = err
		case errors.Is(err, cassandra.ErrStatementText):
			return blame.AtRecord(b.records[0], err)
		case err != nil:
			return err
		case cause == nil:
			continue
		}
		blamed := blame.Classify(cause, b.records[0])
		if ctx.Err() != nil || blamed == blame.Outage {
			return blame.AtRecord(b.records[0], fmt.Errorf("applying the record at offset %d: %w", b.records[0].Offset, cause))
		}
		// The state in memory may include records that were not written, and lacks what Reject writes.
		a.state.invalidate()
		if blamed == blame.Doubtful && a.doubts.TryAgain(b.records[0]) {
			continue
		}
		b.cause = cause
		break
	}
	return nil
}

// statements calls Apply with copies of the records until it fails, ctx ends or the batch is overdue. The error is that of the
// record after the returned writes.
func (a *applier) statements(ctx context.Context, apply Apply, records []*kgo.Record) (writes [][]cassandra.Statement, err error) {
	defer a.s.sink.Callback()()
	began := time.Now()
	err = usercode.Call(func() error {
		for _, r := range recordcopy.All(records) {
			stmts, err := apply(r)
			if err != nil {
				return err
			}
			writes = append(writes, stmts)
			if ctx.Err() != nil || isOverdue(began) {
				break
			}
		}
		return nil
	})
	return writes, err
}

// commitAll commits writes in as few steps as possible and returns how many are done. An error that a record or a statement's
// text causes is that of the next write.
func (a *applier) commitAll(ctx context.Context, writes [][]cassandra.Statement, after func(n int) position) (done int, _ error) {
	for done < len(writes) {
		last := a.sizer.Commit(len(writes)-done, func(offered int) partition.Attempt {
			stmts, n, err := a.store.merge(ctx, writes[done:done+offered]...)
			if n == 0 {
				return partition.Attempt{Err: err, Divisible: true}
			}
			count := a.s.sink.Limit.AfterSuccesses(a.store.position().rejections(), n) // a key has none
			return a.commitBatch(ctx, n, after(done+n).withRejections(count), stmts)
		})
		if last.Err != nil {
			return done, last.Err
		}
		done += last.Records
		a.wrote = true
		a.s.sink.Limit.AddSuccesses(last.Records)
		a.s.sink.Progress(a.tenure)
	}
	return done, nil
}

// errSlowCommit ends a commit of several records that keeps timing out.
var errSlowCommit = errors.New("the batch takes too long; retrying with fewer records")

// The time limit of a batch's commit is twice the duration of the previous commit, but between these multiples of the request timeout.
// A fixed limit would keep splitting batches on slow servers, where one record takes as long as many.
const (
	minCommitTimeouts = 3
	maxCommitTimeouts = 32
)

// commitBatch commits the statements of n records.
func (a *applier) commitBatch(ctx context.Context, n int, to position, stmts []cassandra.Statement) partition.Attempt {
	if n > 1 {
		timeout := a.s.cfg.requestTimeout()
		limit := min(max(2*a.lastCommit, minCommitTimeouts*timeout), maxCommitTimeouts*timeout)
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, limit, errSlowCommit)
		defer cancel()
	}
	began := time.Now()
	err := a.store.commit(ctx, to, stmts...)
	a.lastCommit = time.Since(began)
	notApplied := errors.Is(err, errSlowCommit) && !errors.Is(err, ownership.ErrUnknown) && !errors.Is(err, cassandra.ErrNotVisible)
	refused := blame.ClassifyWrite(err, nil) != blame.Outage || errors.Is(err, cassandra.ErrStatementText)
	return partition.Attempt{Records: n, Err: err, Divisible: refused || notApplied, TooLarge: context.Cause(ctx) == errSlowCommit}
}
