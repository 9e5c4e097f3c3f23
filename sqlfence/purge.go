package sqlfence

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// purgeLimit bounds the records that one transaction reads or deletes. It must stay below SQLite's limit of 1,000 on the depth of
// an expression.
const purgeLimit = 500

// purgeOwn deletes the fence's expired records, once a second and while a backlog lasts, and reports whether it deleted any. That
// frees an expired operation id which no sweep has reached. A failure only keeps the records for longer.
func (w *Writer) purgeOwn(ctx context.Context) bool {
	if time.Since(w.purged) < time.Second {
		return false
	}
	r := w.newRetrier()
	n, err := r.commitDeletion(ctx, func(tx *transaction) (int64, error) { return w.deleteRecords(tx, "expires < "+w.f.sql.now) })
	if err != nil && ctx.Err() != nil {
		return false
	}
	if err != nil {
		r.reportPurgeFailure(err)
	}
	if n < purgeLimit {
		w.purged = time.Now()
	}
	return n > 0
}

// commitDeletion makes one attempt, and returns the number of records that are known to be deleted.
func (r *retrier) commitDeletion(ctx context.Context, deleteRecords func(*transaction) (int64, error)) (n int64, _ error) {
	res := r.transact(ctx, func(tx *transaction) (err error) {
		n, err = deleteRecords(tx)
		if err == nil && n == 0 {
			return errRollback
		}
		return err
	})
	if res.err != nil && !errors.Is(res.err, errRollback) {
		return 0, res.err
	}
	return n, nil
}

func (r *retrier) reportPurgeFailure(err error) {
	r.report(fmt.Errorf("deleting expired operation ids: %w", err))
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
	from := fmt.Sprintf("FROM tenure_operation %s LIMIT %d", where, purgeLimit)
	if w.f.cfg.Dialect == SQLite {
		return tx.exec(fmt.Sprintf("DELETE FROM tenure_operation %s AND id IN (SELECT id %s)", where, from))
	}
	// InnoDB locks the records that a DELETE scans. With a range or a table scan, those may be another fence's.
	ids, err := tx.queryStrings("SELECT concat('0x', hex(id)) " + from)
	if err != nil || len(ids) == 0 {
		return 0, err
	}
	const byKey = "DELETE tenure_operation FROM tenure_operation FORCE INDEX (PRIMARY) %s AND id IN (%s)"
	return tx.exec(fmt.Sprintf(byKey, where, strings.Join(ids, ", ")))
}

// queryStrings returns the values of one column.
func (tx *transaction) queryStrings(query string) (values []string, _ error) {
	rows, err := tx.QueryContext(tx.ctx, query)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var value string
		if err := rows.Scan(&value); err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	tx.restartTimer()
	return values, rows.Err()
}
