package sqlfence

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/drivers/sqlcode"
)

// A name may never be written again, so each Fence sweeps the expired records of all names. No index starts with the expiry. A sweep
// therefore reads the next purgeLimit entries of the index on (name, expires), and deletes those that have expired. It runs in
// transactions of its own, and obeys these rules:
//
//  1. A record's own expiry decides, on the server's clock. The deletion checks it again, because an id can be recorded anew.
//  2. It skips locked records, so it waits for no writer and is part of no deadlock.
//  3. It leaves the reservations of partial commits to recordPartialCommit, which would otherwise wait for it.
//  4. The first sweep starts at its writer's name, so that short-lived processes do not all read the same entries.
//  5. It delays its caller, so only new records make it due. A leader whose writes have no operation id sweeps once at most.
const (
	// recordsPerSweep makes the sweeps read ten entries for each new record, so about a tenth of the records are expired at most.
	recordsPerSweep = purgeLimit / 10
	// With few new records, a sweep is due after minSweepPause, or after sweepPauseFactor times its duration on a slow database.
	minSweepPause    = time.Second
	sweepPauseFactor = 50
	// backlogPauseFactor lets a backlog take about a tenth of a writer's time.
	backlogPauseFactor = 10
)

// sweeper is the position and the schedule of a Fence's sweeps.
type sweeper struct {
	added atomic.Int64 // the new records for which no sweep has run

	mu   sync.Mutex // is held during a sweep, and guards the fields below
	from []byte     // the lowest name of the next sweep, or nil before the first
	due  time.Time
	took time.Duration // the duration of the last sweep
}

// indexEntry is a record as a sweep reads it.
type indexEntry struct {
	name    []byte
	address []byte // the ctid on PostgreSQL, and otherwise the id
	expired bool
}

// sweepIfBehind is for a takeover, which usually leaves the sweep to the write that follows.
func (w *Writer) sweepIfBehind(ctx context.Context) {
	if w.f.sweeper.added.Load() >= 2*recordsPerSweep {
		w.sweepIfDue(ctx)
	}
}

// sweepIfDue deletes one batch of expired records if that is due, and no other writer of the Fence is doing so. After a failure, the
// records stay for a later sweep.
func (w *Writer) sweepIfDue(ctx context.Context) {
	s := &w.f.sweeper
	if !s.mu.TryLock() {
		return
	}
	defer s.mu.Unlock()
	began := time.Now()
	added := min(s.added.Load(), recordsPerSweep)
	if added == 0 || added < recordsPerSweep && began.Before(s.due) {
		return
	}
	s.added.Add(-added)
	if s.from == nil {
		s.from = w.name
	}
	r := w.newRetrier()
	r.minTimeout = min(2*s.took, w.f.cfg.Timeout) // A slow database or a full pool fits in some later sweep.
	deleted, err := s.sweep(ctx, r)
	if err != nil && ctx.Err() == nil && !sqlcode.Conflict(err) && !errors.Is(err, errTimeout) {
		r.reportPurgeFailure(err)
	}
	s.took = time.Since(began)
	s.due = time.Now().Add(max(minSweepPause, sweepPauseFactor*s.took))
	if deleted >= purgeLimit/2 {
		s.due = time.Now().Add(backlogPauseFactor * s.took)
	}
}

// sweep reads and deletes in separate transactions, because SQLite fails a reader that starts to write after another's commit.
func (s *sweeper) sweep(ctx context.Context, r *retrier) (deleted int64, _ error) {
	var entries []indexEntry
	res := r.transact(ctx, func(tx *transaction) (err error) {
		entries, err = tx.readWindow(s.from)
		if err != nil {
			return err
		}
		return errRollback
	})
	if !errors.Is(res.err, errRollback) {
		return 0, res.err
	}
	expired := slices.DeleteFunc(slices.Clone(entries), func(e indexEntry) bool { return !e.expired })
	var err error
	if len(expired) > 0 {
		deleted, err = r.commitDeletion(ctx, func(tx *transaction) (int64, error) { return tx.deleteExpired(expired) })
	}
	s.from = nextName(entries, deleted)
	return deleted, err
}

// nextName returns where the sweep after this window starts. A name's records are in the order of their expiry, so after one that
// has not expired, the others need no read.
func nextName(window []indexEntry, deleted int64) []byte {
	if len(window) < purgeLimit {
		return []byte{}
	}
	last := window[len(window)-1]
	if last.expired && deleted > 0 {
		return last.name
	}
	return append(last.name, 0)
}

// readWindow returns up to purgeLimit entries from a name on. After the last name it continues with the first.
func (tx *transaction) readWindow(from []byte) ([]indexEntry, error) {
	entries, err := tx.readEntries(from)
	if err != nil || len(entries) == purgeLimit || len(from) == 0 {
		return entries, err
	}
	first, err := tx.readEntries([]byte{})
	first = slices.DeleteFunc(first, func(e indexEntry) bool { return string(e.name) >= string(from) })
	entries = append(entries, first...)
	return entries[:min(len(entries), purgeLimit)], err
}

func (tx *transaction) readEntries(from []byte) (entries []indexEntry, _ error) {
	rows, err := tx.QueryContext(tx.ctx, tx.w.f.sql.readEntries, from)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var e indexEntry
		if err := rows.Scan(&e.name, &e.address, &e.expired); err != nil {
			return nil, err
		}
		entries = append(entries, e)
		tx.restartTimer()
	}
	return entries, rows.Err()
}

// deleteExpired deletes those of the records that are still expired and not locked.
func (tx *transaction) deleteExpired(entries []indexEntry) (int64, error) {
	d := tx.w.f.cfg.Dialect
	expired := tx.w.f.sql.expired
	var records []string
	for _, e := range entries {
		if d == PostgreSQL {
			records = append(records, fmt.Sprintf("'%s'::tid", e.address))
		} else {
			records = append(records, fmt.Sprintf("name = %s AND id = %s", d.literal(e.name), d.literal(e.address)))
		}
	}
	switch d {
	case PostgreSQL:
		const byAddress = `DELETE FROM tenure_operation WHERE (%s) IS TRUE AND ctid = ANY (ARRAY(
			SELECT ctid FROM tenure_operation WHERE ctid = ANY (ARRAY[%s]) FOR UPDATE SKIP LOCKED))`
		return tx.exec(fmt.Sprintf(byAddress, expired, strings.Join(records, ", ")))
	case SQLite:
		return tx.exec(fmt.Sprintf("DELETE FROM tenure_operation WHERE %s AND (%s)", expired, strings.Join(records, " OR ")))
	}
	records, err := tx.lockFreeRecords(records)
	if err != nil || len(records) == 0 {
		return 0, err
	}
	const byKey = "DELETE tenure_operation FROM tenure_operation FORCE INDEX (PRIMARY) WHERE %s AND (%s)"
	return tx.exec(fmt.Sprintf(byKey, expired, strings.Join(records, " OR ")))
}

// lockFreeRecords takes and returns conditions on MySQL's primary key. Before MySQL 8.0 and MariaDB 10.6 it locks nothing, and the
// deletion can wait for a writer until its timeout.
func (tx *transaction) lockFreeRecords(records []string) ([]string, error) {
	const lock = `SELECT concat('name = 0x', hex(name), ' AND id = 0x', hex(id)) FROM tenure_operation FORCE INDEX (PRIMARY)
		WHERE %s FOR UPDATE SKIP LOCKED`
	locked, err := tx.queryStrings(fmt.Sprintf(lock, strings.Join(records, " OR ")))
	const syntaxError = 1064
	if sqlcode.MySQL(err) == syntaxError {
		return records, nil
	}
	return locked, err
}
