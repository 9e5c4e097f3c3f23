package sqlfence

import (
	"errors"
	"fmt"
)

// These are the statements before and after the user's function. Their values are numbers and hexadecimal literals instead of
// parameters, so that PostgreSQL takes several statements in one round trip and MySQL prepares none.
//
// They run at the user's isolation level, and must lock nothing that other fences use:
//
//  1. PostgreSQL's serializable reads, including the WHERE of an UPDATE, take predicate locks on a whole index page or table.
//     An upsert takes none.
//  2. InnoDB locks gaps when a statement scans a range or misses its row, and when an insert meets a deleted entry of a unique
//     secondary index. So each statement names an existing row by its primary key, or inserts an entry that is new.
//  3. All other work has its own transaction at read committed.
const (
	setSavepoint        = "SAVEPOINT tenure_write"
	releaseSavepoint    = "RELEASE SAVEPOINT tenure_write"
	rollbackToSavepoint = "ROLLBACK TO SAVEPOINT tenure_write"
	emptyWrite          = "UPDATE tenure_fence SET token = token WHERE FALSE"
)

const isSerializable = "current_setting('transaction_isolation') = 'serializable'"

// readTokenWithoutPredicateLock upserts only at serializable, where the token check has already locked the row.
const readTokenWithoutPredicateLock = `WITH locked AS (
	INSERT INTO tenure_fence (name, token, commit_id, checkpoint) SELECT $1::bytea, 0, 0, '' WHERE ` + isSerializable + `
	ON CONFLICT (name) DO UPDATE SET token = tenure_fence.token RETURNING token, commit_id
) SELECT token, commit_id FROM locked UNION ALL SELECT token, commit_id FROM tenure_fence WHERE name = $1 AND NOT ` + isSerializable

// Select lists for PostgreSQL. The read-only default takes effect only if the function commits, and then refuses its later
// writes. The function may change its role and search path: the fence's last statements need the original ones, and deferred
// triggers the changed ones.
//
// Unless the session had its own read-only default, that setting is reset (to NULL) instead of set back. A session that has set
// it ignores the server's value, with which operators stop writes before a switchover.
var (
	beforeFunction = copyScope("", "tenure.fence_") +
		", set_config('tenure.read_only', current_setting('default_transaction_read_only'), true)" +
		", set_config('tenure.read_only', nullif(current_setting('tenure.read_only'), set_config('default_transaction_read_only', NULL, true)), true)" +
		", set_config('default_transaction_read_only', 'on', false)"
	afterFunction = copyScope("", "tenure.function_") + ", " + copyScope("tenure.fence_", "") +
		", set_config('default_transaction_read_only', nullif(current_setting('tenure.read_only'), ''), false)"
	beforeCommit = copyScope("tenure.function_", "")
)

// copyScope copies the role and the search path between settings with the given prefixes.
func copyScope(from, to string) string {
	const format = "set_config('%[2]s%[3]s', current_setting('%[1]s%[3]s'), true)"
	return fmt.Sprintf(format, from, to, "role") + ", " + fmt.Sprintf(format, from, to, "search_path")
}

func (d Dialect) literal(value []byte) string {
	if d == PostgreSQL {
		return fmt.Sprintf("decode('%x', 'hex')", value)
	}
	return fmt.Sprintf("x'%x'", value)
}

// where matches the fence's row if it has this Writer's token and the given commit id.
func (a *attempt) where(commitID int64) string {
	const format = "WHERE tenure_fence.name = %s AND tenure_fence.token = %d AND tenure_fence.commit_id = %d"
	return fmt.Sprintf(format, a.w.f.cfg.Dialect.literal(a.w.name), a.last.token, commitID)
}

// upsert is PostgreSQL's replacement for an UPDATE of the fence's row. It does nothing unless guard is true. It defines the query
// "updated", which has a row if the update took place. If the fence is missing it inserts one with commit id 0, which does not
// count, so the transaction is rolled back.
func (a *attempt) upsert(guard, assignments, where string) string {
	const format = `WITH upserted AS (
	INSERT INTO tenure_fence (name, token, commit_id, checkpoint) SELECT %s, 0, 0, '' WHERE %s
	ON CONFLICT (name) DO UPDATE SET %s %s RETURNING commit_id
), updated AS (SELECT FROM upserted WHERE commit_id <> 0) `
	return fmt.Sprintf(format, PostgreSQL.literal(a.w.name), guard, assignments, where)
}

// start stores the marker and sets the savepoint. It returns the number of rows that passed the token check.
func (a *attempt) start(tx *transaction) (int64, error) {
	mark := fmt.Sprintf("commit_id = %d", a.marker)
	where := a.where(a.last.commitID)
	if cfg := a.w.f.cfg; cfg.Dialect == PostgreSQL {
		// An upsert locks the row even if the token differs. Where a read is harmless, it keeps a former owner from doing that.
		guard := fmt.Sprintf("CASE WHEN %s THEN true ELSE EXISTS (SELECT FROM tenure_fence %s) END", isSerializable, where)
		const saveCount = "set_config('tenure.matched', (SELECT count(*) FROM updated)::text, true)"
		return tx.execAll(
			obeyReadOnlyDefault,
			a.upsert(guard, mark, where)+fmt.Sprintf("SELECT %s, %s, %s", saveCount, idleTimeout(cfg.Timeout), beforeFunction),
			setSavepoint,
			"SELECT WHERE current_setting('tenure.matched') = '1'", // the drivers return the last statement's row count
		)
	}
	matched, err := tx.exec(fmt.Sprintf("UPDATE tenure_fence SET %s %s", mark, where))
	if err == nil {
		_, err = tx.exec(setSavepoint)
	}
	return matched, err
}

// reserveOperation returns false if the operation id is recorded. It finds that out by an insert, because a read would lock a
// range. The record must not count if the user's function commits, so it is inserted as already expired.
func (a *attempt) reserveOperation(tx *transaction) (bool, error) {
	d := a.w.f.cfg.Dialect
	if d != MySQL {
		n, err := tx.exec(d.insertIfAbsent(a.operationRecord("0")))
		return n == 1, err
	}
	// With 0, the index on the expiry could still hold the deleted entry of an earlier use of the id. Only a reservation
	// with 0 counts as free, so this one is deleted at once.
	n, err := tx.exec(d.insertIfAbsent(a.operationRecord(fmt.Sprint(randomNegative()))))
	if err != nil || n != 1 {
		return false, err
	}
	_, err = tx.exec(fmt.Sprintf("DELETE FROM tenure_operation WHERE name = %s AND id = %s", d.literal(a.w.name), d.literal(operationKey(a.operation))))
	return true, err
}

// recordOperation returns the statement that stores the reserved operation id.
func (a *attempt) recordOperation() string {
	expires := fmt.Sprintf("%s + %d", a.w.f.sql.now, seconds(a.w.f.cfg.Retention))
	insert := "INSERT INTO " + a.operationRecord(expires)
	if a.w.f.cfg.Dialect == MySQL {
		return insert
	}
	return insert + " ON CONFLICT (name, id) DO UPDATE SET expires = excluded.expires"
}

func (a *attempt) operationRecord(expires string) string {
	d := a.w.f.cfg.Dialect
	return fmt.Sprintf("tenure_operation (name, id, expires) VALUES (%s, %s, %s)", d.literal(a.w.name), d.literal(operationKey(a.operation)), expires)
}

// finish releases the savepoint, and then stores the operation id, the commit id and the checkpoint.
func (a *attempt) finish(tx *transaction) error {
	d := a.w.f.cfg.Dialect
	steps := []string{releaseSavepoint}
	assignments := fmt.Sprintf("commit_id = %d, checkpoint = %s", a.next.commitID, d.literal([]byte(a.next.checkpoint)))
	advance := fmt.Sprintf("UPDATE tenure_fence SET %s %s", assignments, a.where(a.marker))
	if d == PostgreSQL {
		steps = append(steps, "SELECT "+afterFunction)
		waits := a.w.f.cfg.standbyExpression()
		// Only a row count comes back, so a second row says that the commit will wait for standbys.
		advance = a.upsert("true", assignments, a.where(a.marker)) + fmt.Sprintf("SELECT %s FROM updated, generate_series(0, (%s)::int)", beforeCommit, waits)
	}
	if a.operation != "" {
		steps = append(steps, a.recordOperation())
	}
	steps = append(steps, advance)
	rows, err := tx.execAll(steps...)
	if err != nil {
		return err
	}
	if rows == 0 {
		return errors.New("the function changed the fence's row or the default database")
	}
	tx.synchronous = new(rows == 2)
	return nil
}
