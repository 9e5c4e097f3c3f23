package sqlfence

import (
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// TakeOver installs the tenure's token in the named fence, which it creates if necessary. Once it returns, no write of an
// earlier Writer can commit, so read your state afterwards. Use each name with one resource only; t.Resource() usually fits.
//
// TakeOver waits for a former owner's open transaction, and retries outages, while ctx and the tenure last. It reports both
// to OnTrouble. The error is a *[fence.StaleError] if a higher token is stored. After [ownership.ErrUnknown] call it again.
func (f *Fence) TakeOver(ctx context.Context, t *ownership.Tenure, name string) (*Writer, error) {
	if t == nil {
		return nil, ownership.Invalid("tenure", "nil", "must not be nil", "acquire the resource first")
	}
	return f.takeOver(ctx, fence.StampOf(t), t, name)
}

// TakeOverAs is [Fence.TakeOver] for a token without a Tenure, such as one from another process or lock service.
func (f *Fence) TakeOverAs(ctx context.Context, stamp fence.Stamp, name string) (*Writer, error) {
	return f.takeOver(ctx, stamp, nil, name)
}

func (f *Fence) takeOver(ctx context.Context, stamp fence.Stamp, t *ownership.Tenure, name string) (*Writer, error) {
	if f == nil {
		return nil, errNilFence
	}
	w := &Writer{f: f, stamp: stamp, identity: writeguard.NewIdentity(stamp, t), tenure: t, name: []byte(name), turn: make(chan struct{}, 1)}
	err := errors.Join(checkArguments(ctx, f.db), stamp.Validate(), checkSize("name", name, 1, ownership.MaxResource))
	if err == nil {
		err = w.takeOver(ctx)
	}
	if errors.Is(err, fence.ErrStale) {
		w.reportVerdict(fence.Stale, err, 0)
	}
	if err != nil {
		return nil, writeguard.ReportFailure(ctx, fmt.Errorf("taking over %s: %w", w.location(), markRecoverable(err)))
	}
	w.identity.RecordTakeover(w.location())
	storewatch.Answered(ctx)
	return w, nil
}

func (w *Writer) takeOver(ctx context.Context) error {
	defer w.watch(ctx)()
	ctx, stop := w.whileOwner(ctx)
	defer stop()
	unknown := false
	for r := w.newRetrier(); ; {
		res := w.tryTakeover(ctx, r)
		if res.mayHaveCommitted {
			unknown = true
			w.reportUnknown(fence.OpTakeOver, res.err, ownership.Unknown)
		} else if unknown && res.err == nil {
			w.reportUnknown(fence.OpTakeOver, nil, ownership.Applied)
		}
		if res.err == nil {
			w.sweepIfBehind(ctx)
		}
		if res.err == nil || errors.Is(res.err, fence.ErrStale) {
			return res.err
		}
		if errors.Is(res.err, errTimeout) && !res.mayHaveCommitted {
			res.err = errors.Join(res.err, w.terminateFormerOwner(ctx))
		}
		if err := r.wait(ctx, res.err, isTransient(res.err)); err != nil && unknown {
			return fmt.Errorf("%w: %w", ownership.ErrUnknown, err)
		} else if err != nil {
			return err
		}
	}
}

// tryTakeover makes one attempt. The statement that locks the row also creates a new fence with its token.
func (w *Writer) tryTakeover(ctx context.Context, r *retrier) result {
	// The commit id is new also with the same token, so the commit always waits for replication.
	own := fenceRow{token: w.stamp.Token, commitID: w.newCommitID()}
	opening := []string{w.lockStatement(own)}
	name := w.f.cfg.Dialect.literal(w.name)
	if w.f.cfg.Dialect == PostgreSQL {
		// pgx prepares each new text of a query, and lib/pq each query with parameters. So the read gets its name from a setting.
		opening = append(opening, fmt.Sprintf("SET LOCAL tenure.name = '%x'", w.name))
		name = "decode(current_setting('tenure.name'), 'hex')"
	}
	return r.transact(ctx, func(tx *transaction) error {
		row, err := w.readForTakeover(tx, name)
		if err != nil {
			return err
		}
		if row == own { // The fence is new, so it has no former owner.
			w.row.Store(&own)
			return nil
		}
		return w.install(tx, row, own)
	}, opening...)
}

// readForTakeover returns the locked row, and sets w.blocked and tx.synchronous. It must be a statement after the lock, to see all
// that the former owner has committed.
func (w *Writer) readForTakeover(tx *transaction, name string) (row fenceRow, _ error) {
	d := w.f.cfg.Dialect
	const read = "SELECT token, commit_id, checkpoint, (%s), %s FROM tenure_fence WHERE name = %s"
	query := fmt.Sprintf(read, d.countRecord(name, d.literal(partialKey())), w.f.cfg.standbyExpression(), name)
	err := tx.QueryRowContext(tx.ctx, query).Scan(&row.token, &row.commitID, &row.checkpoint, &w.blocked, &tx.synchronous)
	tx.restartTimer()
	return row, err
}

// install replaces the token and the commit id of an existing row.
func (w *Writer) install(tx *transaction, row, own fenceRow) error {
	if row.token > w.stamp.Token {
		return w.staleError(row)
	}
	if row.token == w.stamp.Token {
		if err := w.identity.CheckTakeover(w.location(), row.tag(), ErrSuperseded); err != nil {
			return err
		}
	}
	if isMarker(row.commitID) {
		if err := w.recordPartialCommit(tx); err != nil {
			return err
		}
	}
	own.checkpoint = row.checkpoint
	w.row.Store(&own)
	w.f.sweeper.added.Add(1)
	receipt := w.recordStatement(receiptKey(row.commitID), receiptRetention)
	_, err := tx.execAll(receipt, w.installStatement(own.token, own.commitID))
	return err
}

// terminateFormerOwner covers what PostgreSQL's idle timeout does not: an owner that froze while a statement was running or
// transferring data.
func (w *Writer) terminateFormerOwner(ctx context.Context) error {
	if w.f.cfg.Dialect != PostgreSQL {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, w.f.cfg.Timeout)
	defer cancel()
	if _, err := w.f.db.ExecContext(ctx, "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; "+w.terminateStatement()); err != nil {
		return fmt.Errorf("terminating the former owner's session: %v", err) // not wrapped: it must not stop the retries
	}
	return nil
}

// terminateStatement ends the PostgreSQL session that locks the fence's row, if that has a lower token, or has this one and waits for
// the rest of a COPY or batch. Such a session has lost its client, which the server may not notice for hours. No other session with
// this token is ended, because it could be a successor's takeover.
func (w *Writer) terminateStatement() string {
	const terminate = `SELECT pg_terminate_backend(a.pid) FROM tenure_fence f JOIN pg_stat_activity a ON a.backend_xid = f.xmax
		WHERE f.name = %s AND (f.token < %d OR f.token = %[2]d AND a.state = 'active' AND a.wait_event = 'ClientRead')`
	return fmt.Sprintf(terminate, PostgreSQL.literal(w.name), w.stamp.Token)
}

func (w *Writer) staleError(row fenceRow) *fence.StaleError {
	return &fence.StaleError{Resource: w.location(), Token: w.stamp.Token, Current: row.token, Ahead: w.tenure != nil && w.tenure.Ensure(0) == nil}
}
