package sqlfence

import (
	"crypto/rand"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
)

// fenceRow is a row of tenure_fence. Every takeover and write sets a new commit id.
type fenceRow struct {
	token      ownership.Token
	commitID   int64
	checkpoint string
}

// A commit id has two zero bits, the tag of its writer's tenure, and then random bits. Without a tag it is a random
// negative number. Neither form is a marker.
const tagShift = 62 - writeguard.TagBits

func (w *Writer) newCommitID() int64 {
	tag := int64(w.identity.Tag())
	if tag == 0 {
		return randomNegative()
	}
	return tag<<tagShift | randomNegative()&(1<<tagShift-1)
}

// tag returns the tag of the tenure that has stored the commit id, or 0.
func (r fenceRow) tag() writeguard.Tag {
	if r.commitID>>62 != 0 {
		return 0
	}
	return writeguard.Tag(r.commitID >> tagShift)
}

func randomNegative() int64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return int64(binary.BigEndian.Uint64(b[:]) | 1<<63)
}

// readRow returns the zero row if there is none.
func (w *Writer) readRow(tx *transaction) (row fenceRow, err error) {
	err = tx.QueryRowContext(tx.ctx, w.f.sql.read, w.name).Scan(&row.token, &row.commitID, &row.checkpoint)
	tx.restartTimer()
	if errors.Is(err, sql.ErrNoRows) {
		err = nil
	}
	return row, err
}

// These statements have literals instead of parameters, so that no driver spends a round trip on preparing them.

// lockStatement locks the fence's row. If that is missing, it inserts the token and the commit id of initial.
func (w *Writer) lockStatement(initial fenceRow) string {
	const insert = "INSERT INTO tenure_fence (name, token, commit_id, checkpoint) VALUES (%s, %d, %d, '') %s"
	return fmt.Sprintf(insert, w.f.cfg.Dialect.literal(w.name), initial.token, initial.commitID, w.f.sql.lockExisting)
}

func (w *Writer) installStatement(token ownership.Token, commitID int64) string {
	return fmt.Sprintf("UPDATE tenure_fence SET token = %d, commit_id = %d WHERE name = %s", token, commitID, w.f.cfg.Dialect.literal(w.name))
}

// recordStatement inserts a record, unless it exists.
func (w *Writer) recordStatement(key []byte, retention time.Duration) string {
	const record = "tenure_operation (name, id, expires) VALUES (%s, %s, %s + %d)"
	d := w.f.cfg.Dialect
	return d.insertIfAbsent(fmt.Sprintf(record, d.literal(w.name), d.literal(key), w.f.sql.now, retention/time.Second))
}

// lockRow waits for the fence's open transaction, if any, and returns the row.
func (w *Writer) lockRow(tx *transaction) (fenceRow, error) {
	if _, err := tx.exec(w.lockStatement(fenceRow{})); err != nil {
		return fenceRow{}, err
	}
	return w.readRow(tx)
}

// tenure_operation holds operation ids, receipts, barriers and the record of a partial commit. A takeover stores a receipt for
// the commit id that it replaces, so the previous owner can still resolve its last commit.
func operationKey(id string) []byte    { return []byte("o" + id) }
func receiptKey(commitID int64) []byte { return fmt.Append(nil, "r", commitID) }

const receiptRetention = 7 * 24 * time.Hour

// checkWritable precedes reads that a demoted primary or a replica must not answer, because it may lack the latest commits.
func (w *Writer) checkWritable(tx *transaction) (err error) {
	if w.f.cfg.Dialect != SQLite {
		_, err = tx.exec(emptyWrite)
	}
	return err
}

func (w *Writer) hasRecord(tx *transaction, key []byte) (found bool, err error) {
	err = tx.QueryRowContext(tx.ctx, w.f.sql.countRecord, w.name, key).Scan(&found)
	tx.restartTimer()
	return found, err
}
