package sqlfence

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// ErrPartialCommit means that a [Func] ended its transaction, so some of its statements may be committed without their
// checkpoint or operation id. That write's verdict is Unknown, and Settle cannot change it. Repeating the write could repeat
// those statements, so Do and WriteCheckpoint then return NotApplied with this error, for every later owner too, until
// [Fence.ClearPartialCommit] is called.
var ErrPartialCommit = errors.New("a write may be partly committed, because its function ended the transaction; " +
	"correct the function and the data, and then call Fence.ClearPartialCommit")

// A marker is the commit id of a write whose function is still running. The prefix fills its upper 40 bits, and ends with the
// format version. The other bits are random.
const (
	markerPrefix     = 0x7061_7274_01
	markerRandomBits = 24
)

func newMarker() int64 {
	return markerPrefix<<markerRandomBits | randomNegative()&(1<<markerRandomBits-1)
}

func isMarker(commitID int64) bool { return commitID>>markerRandomBits == markerPrefix }

// partialKey names the record that blocks a fence after a partial commit.
func partialKey() []byte { return []byte("partial-v1") }

const partialRetention = 200 * 365 * 24 * time.Hour

// ClearPartialCommit unblocks the named fence after [ErrPartialCommit]. First undo what the function committed, because the write
// will be delivered again. Any process may call it, and a running Writer or sink then continues. It does nothing if the fence is not
// blocked, and it retries outages while ctx lasts.
//
// It runs DELETE FROM tenure_operation WHERE name = 'NAME' AND id = 'partial-v1'. To run that yourself on SQLite, cast both strings
// to blob.
func (f *Fence) ClearPartialCommit(ctx context.Context, name string) error {
	if f == nil {
		return errNilFence
	}
	err := errors.Join(checkArguments(ctx, f.db), checkSize("name", name, 1, ownership.MaxResource))
	if err == nil {
		w := &Writer{f: f, name: []byte(name)}
		err = w.retryInternal(ctx, func(tx *transaction) error {
			_, err := tx.exec(f.sql.deleteRecord, w.name, partialKey())
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("sqlfence.ClearPartialCommit: %w", err)
	}
	return nil
}

// recordPartialCommit blocks the fence, and frees the operation id that the write had reserved.
func (w *Writer) recordPartialCommit(tx *transaction) error {
	if _, err := w.deleteRecords(tx, "expires = 0"); err != nil {
		return err
	}
	w.blocked = true
	_, err := tx.exec(w.recordStatement(partialKey(), partialRetention))
	return err
}

// blocks reports whether a partial commit forbids the request.
func (w *Writer) blocks(req request) bool {
	return w.blocked && (req.operation != "" || req.checkpoint != nil)
}

// refreshBlock rereads the record for as long as the fence is blocked.
func (w *Writer) refreshBlock(ctx context.Context, req request) error {
	if !w.blocks(req) {
		return nil
	}
	return w.retryInternal(ctx, func(tx *transaction) error {
		if err := w.checkWritable(tx); err != nil {
			return err
		}
		found, err := w.hasRecord(tx, partialKey())
		if err != nil {
			return err
		}
		w.blocked = found
		return errRollback
	})
}
