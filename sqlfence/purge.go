package sqlfence

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// purgeLimit bounds the records that one transaction deletes.
const purgeLimit = 1000

// purgeIsDue is true once a second, and while a backlog lasts.
func (w *Writer) purgeIsDue() bool { return time.Since(w.purged) >= time.Second }

// purge deletes expired records if that is due, and returns their number. It must not run in a write's transaction.
func (w *Writer) purge(tx *transaction) (int64, error) {
	if !w.purgeIsDue() {
		return 0, nil
	}
	n, err := w.deleteRecords(tx, "expires < "+w.f.sql.now)
	if err == nil && n < purgeLimit {
		w.purged = time.Now()
	}
	return n, err
}

// purgeAfter purges in a transaction of its own after a write with an operation id, and reports whether it deleted a record.
// A failure only keeps the records for longer.
func (w *Writer) purgeAfter(ctx context.Context, req request) bool {
	if req.operation == "" || !w.purgeIsDue() {
		return false
	}
	r := w.newRetrier()
	res := r.transact(ctx, func(tx *transaction) error {
		n, err := w.purge(tx)
		if err == nil && n == 0 {
			return errRollback
		}
		return err
	})
	if res.err != nil && !errors.Is(res.err, errRollback) && ctx.Err() == nil {
		w.purged = time.Now()
		r.report(fmt.Errorf("deleting expired operation ids: %w", res.err))
	}
	return res.err == nil
}

// deleteRecords deletes up to purgeLimit of the fence's records that meet the condition.
func (w *Writer) deleteRecords(tx *transaction, condition string) (int64, error) {
	matches := fmt.Sprintf("name = %s AND %s", w.f.cfg.Dialect.literal(w.name), condition)
	if w.f.cfg.Dialect == PostgreSQL {
		// With outdated statistics, a join would repeat the subquery for each record. The outer condition spares a record that has
		// changed meanwhile, and IS TRUE keeps it from selecting an index.
		const byAddress = `DELETE FROM tenure_operation WHERE (%s) IS TRUE AND ctid = ANY (ARRAY(
			SELECT ctid FROM tenure_operation WHERE %[1]s ORDER BY expires LIMIT %d))`
		return tx.exec(fmt.Sprintf(byAddress, matches, purgeLimit))
	}
	where := "WHERE " + matches
	selectIDs := fmt.Sprintf("SELECT id FROM tenure_operation %s LIMIT %d", where, purgeLimit)
	if w.f.cfg.Dialect == SQLite {
		return tx.exec(fmt.Sprintf("DELETE FROM tenure_operation %s AND id IN (%s)", where, selectIDs))
	}
	// InnoDB locks the records that a DELETE scans. With a range or a table scan, those may be another fence's.
	ids, err := tx.queryLiterals(selectIDs)
	if err != nil || len(ids) == 0 {
		return 0, err
	}
	const byKey = "DELETE tenure_operation FROM tenure_operation FORCE INDEX (PRIMARY) %s AND id IN (%s)"
	return tx.exec(fmt.Sprintf(byKey, where, strings.Join(ids, ", ")))
}

// queryLiterals returns a column of byte strings as SQL literals.
func (tx *transaction) queryLiterals(query string) ([]string, error) {
	rows, err := tx.QueryContext(tx.ctx, query)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var literals []string
	for rows.Next() {
		var value []byte
		if err := rows.Scan(&value); err != nil {
			return nil, err
		}
		literals = append(literals, tx.w.f.cfg.Dialect.literal(value))
	}
	return literals, rows.Err()
}
