package sqlfence

import (
	"crypto/rand"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// fenceRow is a row of tenure_fence. Every takeover and write sets a new random commit id.
type fenceRow struct {
	token      ownership.Token
	commitID   int64
	checkpoint string
}

func newCommitID() int64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return int64(binary.BigEndian.Uint64(b[:]))
}

// readRow returns the zero row if there is none.
func (w *Writer) readRow(tx *transaction) (row fenceRow, err error) {
	err = tx.QueryRowContext(tx.ctx, w.f.sql.read, w.name).Scan(&row.token, &row.commitID, &row.checkpoint)
	if errors.Is(err, sql.ErrNoRows) {
		err = nil
	}
	return row, err
}

// lockRow waits for the fence's open transaction, if any, and returns the row.
func (w *Writer) lockRow(tx *transaction) (fenceRow, error) {
	if _, err := tx.exec(w.f.sql.lock, w.name); err != nil {
		return fenceRow{}, err
	}
	return w.readRow(tx)
}

// tenure_operation holds two kinds of records: operation ids, and receipts. A takeover stores a receipt for the commit id
// that it replaces, so the previous owner can still resolve its last commit.
func operationKey(id string) []byte    { return []byte("o" + id) }
func receiptKey(commitID int64) []byte { return fmt.Append(nil, "r", commitID) }

const receiptRetention = 7 * 24 * time.Hour

// insertRecord returns false if the record exists. It also deletes expired records, once a second or while a backlog lasts.
func (w *Writer) insertRecord(tx *transaction, key []byte, retention time.Duration) (bool, error) {
	if time.Since(w.purged) >= time.Second {
		n, err := tx.exec(w.f.sql.purge, w.name)
		if err != nil {
			return false, err
		}
		if n < purgeLimit {
			w.purged = time.Now()
		}
	}
	n, err := tx.exec(w.f.sql.insertRecord, w.name, key, seconds(retention))
	return n == 1, err
}

func (w *Writer) hasRecord(tx *transaction, key []byte) (found bool, err error) {
	err = tx.QueryRowContext(tx.ctx, w.f.sql.countRecord, w.name, key).Scan(&found)
	return found, err
}
