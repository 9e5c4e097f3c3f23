package sqlfence

import (
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/drivers/sqlcode"
	"github.com/tenure-go/tenure/ownership/fence"
)

// errRollback ends a transaction that has nothing to commit.
var errRollback = errors.New("nothing to commit")

// attempt is one transaction of a write. The user's function can end that transaction, for example by DDL on MySQL. Three
// rules keep the verdict true:
//
//  1. Before the function, the token check stores only a marker as the commit id. An early commit stores that marker with the
//     partial effects, so the next owner finds it even if this process crashes.
//  2. The checkpoint, the operation id and the final commit id are stored after the function, and only if a savepoint from
//     before the function still exists.
//  3. If the savepoint is gone or cannot be checked, the row is read back before any verdict or retry.
//
// A fence is one row with a token, a commit id and a checkpoint. The token check updates that row where the token
// and the previous commit id match, which also locks it. A marker that is found in the row means a partial commit; see
// [ErrPartialCommit].
type attempt struct {
	request
	w          *Writer
	started    time.Time
	last, next fenceRow
	marker     int64
	raw        rawGate

	checked                     bool // the token check has passed
	duplicate, called, fnFailed bool
	leak                        leak
	stale                       *fence.StaleError
}

// leak says what the user's function may have committed by itself.
type leak int

const (
	noLeak       leak = iota
	leakIfMarked      // something, if the marker was stored
	leakUnmarked      // something, even if the marker was rolled back
)

func (w *Writer) newAttempt(req request) *attempt {
	a := &attempt{request: req, w: w, started: time.Now(), last: *w.row.Load(), marker: newMarker()}
	a.next = a.last
	a.next.commitID = w.newCommitID()
	if req.checkpoint != nil {
		a.next.checkpoint = *req.checkpoint
	}
	return a
}

// run checks the token first. That locks the fence's row until the transaction ends, so a takeover cannot come between the
// check and the commit.
func (a *attempt) run(tx *transaction) error {
	matched, err := a.start(tx)
	if err != nil {
		return err
	}
	if matched != 1 {
		return a.explainRefusal(tx)
	}
	a.checked = true
	if a.w.blocks(a.request) {
		return fmt.Errorf("the fence is blocked: %w", ErrPartialCommit)
	}
	if a.operation != "" {
		reserved, err := a.reserveOperation(tx)
		if err != nil {
			return err
		}
		if !reserved {
			a.duplicate = true
			return errRollback
		}
	}
	return a.call(tx)
}

// call runs the user's function, completes the write if it succeeds, and sets a.leak.
func (a *attempt) call(tx *transaction) error {
	if a.w.f.cfg.Dialect == SQLite {
		tx.refuseCommits()
	} else {
		tx.dirty = true
	}
	tx.timer.Stop()
	err := a.raw.openDuring(tx, func() error {
		return usercode.Recover(func() error { return a.fn(tx.ctx, tx.handle.(*sql.Tx)) })
	})
	tx.restartTimer()
	a.called = true
	tx.called = true
	a.fnFailed = err != nil

	// The savepoint is checked after a cancellation too, so under the transaction's lifetime.
	timeout := time.AfterFunc(tx.timeout, tx.abort)
	defer timeout.Stop()
	var savepointErr error
	err = ctxutil.CauseOr(tx.ctx, err)
	if err == nil {
		savepointErr = a.finish(tx)
	}
	if isAborted(savepointErr) { // the function ignored an error on PostgreSQL
		err = errEnded
	}
	if err != nil {
		_, savepointErr = tx.ExecContext(tx.lifetime, rollbackToSavepoint)
	}
	if savepointErr == nil {
		tx.dirty = false
		return err
	}

	a.leak = a.findLeak(tx, savepointErr)
	ended := isSavepointGone(savepointErr) || errors.Is(savepointErr, sql.ErrTxDone)
	switch {
	case err == nil && ended:
		return errEnded
	case err == nil:
		return fmt.Errorf("completing the write after the function, which must close its Rows and batches: %w", savepointErr)
	case ended && !sqlcode.Conflict(err) && !errors.Is(err, errEnded):
		return fmt.Errorf("%w: %w", errEnded, err)
	}
	return err
}

// findLeak takes the error of the statement that named the savepoint.
func (a *attempt) findLeak(tx *transaction, savepointErr error) leak {
	switch dialect := a.w.f.cfg.Dialect; {
	case tx.commitsRefused:
		return noLeak
	case !isSavepointGone(savepointErr):
		return leakIfMarked
	case dialect == SQLite && tx.ctx.Err() != nil: // SQLite rolls back when a write is interrupted
		return leakIfMarked
	case dialect == MySQL:
		// After a deadlock's rollback the session stays writable, without autocommit. A commit or an explicit rollback makes
		// it read-only, and those two cannot be told apart.
		if _, err := tx.ExecContext(tx.lifetime, emptyWrite); !isTransactionReadOnly(err) {
			return leakIfMarked
		}
	}
	return leakUnmarked
}

func (a *attempt) explainRefusal(tx *transaction) error {
	var row fenceRow
	err := tx.QueryRowContext(tx.ctx, a.w.f.sql.readToken, a.w.name).Scan(&row.token, &row.commitID)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return err
	}
	if row.token < a.w.stamp.Token {
		return ErrSuperseded
	}
	if row.token == a.w.stamp.Token {
		return a.w.identity.CheckRefusal(row.tag(), ErrSuperseded)
	}
	a.stale = a.w.staleError(row)
	return errRollback
}
