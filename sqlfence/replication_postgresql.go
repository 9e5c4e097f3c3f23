package sqlfence

import (
	"cmp"
	"database/sql"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
)

// waitsForStandbys is an expression that says whether the commit will wait for standbys. It also turns synchronous_commit on
// for the transaction, because the role, the session or the user's function may have turned it off.
const waitsForStandbys = `set_config('synchronous_commit', regexp_replace(current_setting('synchronous_commit'), '^(off|local)$', 'on'), true) <> ''
	AND current_setting('synchronous_standby_names') <> ''`

// standbyExpression is waitsForStandbys where the fence must confirm that wait.
func (c Config) standbyExpression() string {
	if c.Dialect != PostgreSQL || c.AllowUnreplicated {
		return "false"
	}
	return waitsForStandbys
}

// standbyQuery takes a WAL position, or null for the current one. It returns that position, the number of standbys that a
// commit needs, the number that have reached the position, and the number that are connected but whose position is hidden.
// A role without pg_read_all_stats sees only the standbys' names and their replication slots.
const standbyQuery = `WITH config AS (
	SELECT coalesce($1::text::pg_lsn, pg_current_wal_flush_lsn()) AS target, lower(current_setting('synchronous_standby_names')) AS list
), standby AS (
	SELECT r.state IS NULL AND s.restart_lsn IS NULL AS hidden,
		coalesce(CASE current_setting('synchronous_commit') WHEN 'remote_write' THEN r.write_lsn ELSE r.flush_lsn END, s.restart_lsn) AS lsn
	FROM config, pg_stat_replication r LEFT JOIN pg_replication_slots s ON s.active_pid = r.pid AND s.slot_type = 'physical'
	WHERE coalesce(r.sync_state IN ('sync', 'quorum'), regexp_split_to_array(trim(list), ' *[,()"] *') && ARRAY['*', lower(r.application_name)])
)
SELECT target::text, CASE list WHEN '' THEN 0 ELSE coalesce(substring(list FROM '^[^"(0-9]*([0-9]+) *[(]')::int, 1) END,
	(SELECT count(*) FROM standby WHERE lsn >= target), (SELECT count(*) FROM standby WHERE hidden)
FROM config`

// promptCommit is the time within which a repeated commit must return to count as acknowledged rather than cancelled, if the
// driver hides the server's warnings.
const promptCommit = 500 * time.Millisecond

func (tx *transaction) standbyCheck() (confirm func() error, err error) {
	if tx.synchronous == nil {
		err = tx.QueryRowContext(tx.ctx, "SELECT "+waitsForStandbys).Scan(&tx.synchronous)
	}
	return tx.awaitStandbys, err
}

// awaitStandbys waits until the synchronous standbys have the commit. PostgreSQL reports a cancelled wait only by a warning,
// which database/sql does not pass on.
func (tx *transaction) awaitStandbys() error {
	if !*tx.synchronous {
		return nil
	}
	var target sql.NullString
	backoff := retry.Backoff{Min: time.Millisecond, Max: 100 * time.Millisecond}
	for {
		var needed, reached, hidden int
		if err := tx.conn.QueryRowContext(tx.ctx, standbyQuery, target).Scan(&target, &needed, &reached, &hidden); err != nil {
			return err
		}
		if reached >= needed {
			return nil
		}
		if reached+hidden >= needed { // another commit is the only evidence that this role can get
			acknowledged, err := tx.commitAgain()
			if acknowledged || err != nil {
				return cmp.Or(err, tx.ctx.Err())
			}
		}
		if err := backoff.Wait(tx.ctx); err != nil {
			return err
		}
	}
}

// commitAgain commits an empty change, and reports whether the standbys acknowledged it.
func (tx *transaction) commitAgain() (acknowledged bool, err error) {
	statement := tx.w.lockStatement(fenceRow{}) + ", set_config('client_min_messages', 'warning', true), " + waitsForStandbys
	trace := tx.traceMessages()
	start := time.Now()
	if _, err := tx.conn.ExecContext(tx.ctx, statement); err != nil {
		return false, err // the connection is discarded, with its trace
	}
	trace.stop()
	if trace.ready {
		return !trace.notice, nil
	}
	return time.Since(start) < promptCommit, nil
}
