package sqlfence

import (
	"errors"
	"fmt"
	"strings"
)

// These are the statements before and after the user's function. Their values are numbers and hexadecimal literals instead of
// parameters, so that PostgreSQL takes several statements in one round trip and MySQL prepares none.
const (
	setSavepoint        = "SAVEPOINT tenure_write"
	releaseSavepoint    = "RELEASE SAVEPOINT tenure_write"
	rollbackToSavepoint = "ROLLBACK TO SAVEPOINT tenure_write"
	emptyWrite          = "UPDATE tenure_fence SET token = token WHERE FALSE"
)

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
	return fmt.Sprintf("WHERE name = %s AND token = %d AND commit_id = %d", a.w.f.cfg.Dialect.literal(a.w.name), a.last.token, commitID)
}

// start stores the marker and sets the savepoint. It returns the number of rows that passed the token check.
func (a *attempt) start(tx *transaction) (int64, error) {
	mark := fmt.Sprintf("UPDATE tenure_fence SET commit_id = %d %s", a.marker, a.where(a.last.commitID))
	if cfg := a.w.f.cfg; cfg.Dialect == PostgreSQL { // the drivers return the last statement's row count
		return tx.exec(fmt.Sprintf("%s RETURNING %s, %s; %s; SELECT FROM tenure_fence %s",
			mark, idleTimeout(cfg.Timeout), beforeFunction, setSavepoint, a.where(a.marker)))
	}
	matched, err := tx.exec(mark)
	if err == nil {
		_, err = tx.exec(setSavepoint)
	}
	return matched, err
}

// finish releases the savepoint, and then stores the operation id, the commit id and the checkpoint.
func (a *attempt) finish(tx *transaction) (err error) {
	d := a.w.f.cfg.Dialect
	steps := []string{releaseSavepoint}
	advance := fmt.Sprintf("UPDATE tenure_fence SET commit_id = %d, checkpoint = %s %s", a.next.commitID, d.literal([]byte(a.next.checkpoint)), a.where(a.marker))
	if d == PostgreSQL {
		steps = append(steps, "SELECT "+afterFunction)
		waits := waitsForStandbys
		if a.w.f.cfg.AllowUnreplicated {
			waits = "false"
		}
		// Only a row count comes back, so a second row says that the commit will wait for standbys.
		advance = fmt.Sprintf("WITH advanced AS (%s RETURNING 1) SELECT %s FROM advanced, generate_series(0, (%s)::int)", advance, beforeCommit, waits)
	}
	if a.operation != "" {
		steps = append(steps, fmt.Sprintf("UPDATE tenure_operation SET expires = %s + %d WHERE name = %s AND id = %s",
			a.w.f.sql.now, seconds(a.w.f.cfg.Retention), d.literal(a.w.name), d.literal(operationKey(a.operation))))
	}
	steps = append(steps, advance)
	if d == PostgreSQL {
		steps = []string{strings.Join(steps, "; ")}
	}
	var rows int64
	for _, step := range steps {
		if rows, err = tx.exec(step); err != nil {
			return err
		}
	}
	if rows == 0 {
		return errors.New("the function changed the fence's row or the default database")
	}
	tx.synchronous = new(rows == 2)
	return nil
}
