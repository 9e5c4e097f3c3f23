package sqlfence

import (
	"context"
	"errors"

	"github.com/tenure-go/tenure/internal/base/access"
)

type fenceAccess = access.To[checkpointReader]

// checkpointReader lets package sqlsink read checkpoints without a takeover. It makes one attempt for each call, takes no lock on a
// fence, and calls no hook.
type checkpointReader struct{ f *Fence }

// Checkpoint returns that of a fence, or "".
func (r checkpointReader) Checkpoint(ctx context.Context, name string) (string, error) {
	w := &Writer{f: r.f, name: []byte(name)}
	var row fenceRow
	err := w.readOnPrimary(ctx, func(tx *transaction) (err error) {
		row, err = w.readRow(tx)
		return err
	})
	return row.checkpoint, err
}

// Checkpoints returns the wanted checkpoints by the name of their fence.
func (r checkpointReader) Checkpoints(ctx context.Context, isWanted func(name string) bool) (map[string]string, error) {
	w := &Writer{f: r.f}
	checkpoints := map[string]string{}
	err := w.readOnPrimary(ctx, func(tx *transaction) error {
		rows, err := tx.QueryContext(tx.ctx, "SELECT name, checkpoint FROM tenure_fence WHERE length(checkpoint) > 0")
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			var name, checkpoint string
			if err := rows.Scan(&name, &checkpoint); err != nil {
				return err
			}
			if isWanted(name) {
				checkpoints[name] = checkpoint
			}
		}
		return rows.Err()
	})
	return checkpoints, err
}

// readOnPrimary makes one attempt. It discards a connection to a demoted primary, which may still have the commits that its
// successor has lost.
func (w *Writer) readOnPrimary(ctx context.Context, read func(*transaction) error) error {
	opts := txOptions{isolation: w.f.sql.lockIsolation, timeout: w.f.cfg.Timeout, internal: true}
	res := w.transact(ctx, opts, func(tx *transaction) error {
		if err := w.checkWritable(tx); err != nil {
			return err
		}
		if err := read(tx); err != nil {
			return err
		}
		return errRollback
	})
	if errors.Is(res.err, errRollback) {
		return nil
	}
	return res.err
}
