package sqlfence

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/tenure-go/tenure/internal/drivers/errtext"
	"github.com/tenure-go/tenure/internal/drivers/sqlcode"
)

// postgresState returns the SQLSTATE unless it is MySQL's, whose states are too coarse to classify an error.
func postgresState(err error) string {
	if sqlcode.MySQL(err) != 0 {
		return ""
	}
	return sqlcode.State(err)
}

// postgresOutages are in addition to class 08, the connection exceptions.
var postgresOutages = []string{
	"25P03", // idle_in_transaction_session_timeout
	"25P04", // transaction_timeout
	"40003", // statement_completion_unknown
	"53300", // too_many_connections
	"57014", // query_canceled
	"57P01", // admin_shutdown
	"57P02", // crash_shutdown
	"57P03", // cannot_connect_now
	"57P05", // idle_session_timeout
	"72000", // snapshot_too_old
}

var mysqlOutages = []int{
	1040, 1203, 1226, 1637, // too many connections, queries or transactions
	1047, 1053, 3032, // a Galera node is not ready, or the server is stopping or offline
	1152, 1158, 1159, 1160, 1161, 1184, // network errors
	1180, 3100, // the commit or a replication hook failed
	1317, 1927, // the statement or the connection was killed
	1969, 3024, 4031, // the statement or the idle session timed out
	2002, 2003, 2006, 2013, // a proxy lost the server
}

// outageText matches the errors of go-sql-driver/mysql and pgx for a broken connection, which have no code.
var outageText = regexp.MustCompile(`(^|: )(invalid connection|conn closed)`)

// isTransient reports whether one of the fence's own statements may succeed if it is retried. It says nothing about the outcome
// of a commit.
func isTransient(err error) bool {
	if sqlcode.Conflict(err) || errors.Is(err, errReadOnly) {
		return true
	}
	if number := sqlcode.MySQL(err); number != 0 {
		return slices.Contains(mysqlOutages, number)
	}
	if state := sqlcode.State(err); state != "" {
		return strings.HasPrefix(state, "08") || slices.Contains(postgresOutages, state)
	}
	for _, target := range []error{errTimeout, errUnreplicated, errConnecting, driver.ErrBadConn, sql.ErrConnDone, io.EOF, io.ErrUnexpectedEOF} {
		if errors.Is(err, target) {
			return true
		}
	}
	_, network := errors.AsType[*net.OpError](err)
	_, dns := errors.AsType[*net.DNSError](err)
	return network || dns || outageText.MatchString(errtext.Ends(err.Error()))
}

// postgresRefusals are the codes and classes that deferred constraints and triggers raise before the commit record is written.
var postgresRefusals = []string{
	"22", "23", "27", "44", "40002", // data exceptions and violated constraints
	"2F", "38", "39", "P0", // exceptions in routines
	"42", "25006", // missing objects, privileges or write access
}

// isCommitRefused reports whether the error of a COMMIT proves that nothing was committed. An error that is not listed is read
// back, which is always safe. PostgreSQL's 40003 and 08007, MySQL's 1180 and 3100, cancellations and I/O errors must stay
// unlisted, because the transaction may have committed.
func isCommitRefused(err error) bool {
	const sqliteConstraint = 19
	if sqlcode.Conflict(err) || isServerReadOnly(err) || sqlcode.SQLite(err)&0xff == sqliteConstraint {
		return true
	}
	state := postgresState(err)
	return slices.ContainsFunc(postgresRefusals, func(prefix string) bool { return strings.HasPrefix(state, prefix) })
}

// readOnlyOption matches the option in MySQL's error 1290, which other options such as secure_file_priv also cause.
var readOnlyOption = regexp.MustCompile(`read[-_]only`)

// isServerReadOnly reports that a MySQL server refuses all writes. That can begin in the middle of a transaction.
func isServerReadOnly(err error) bool {
	switch sqlcode.MySQL(err) {
	case 1290: // ER_OPTION_PREVENTS_STATEMENT
		return readOnlyOption.MatchString(err.Error())
	case 1836, 1874: // ER_READ_ONLY_MODE, ER_INNODB_READ_ONLY
		return true
	}
	return false
}

// isSessionReadOnly reports that a session refused to begin a transaction or to write to the fence's tables. It does not apply to
// the user's statements, where these codes have other causes.
func isSessionReadOnly(err error) bool {
	const (
		notSupported  = "0A000" // a standby's answer to BEGIN READ WRITE, which lib/pq sends, and to serializable
		tableReadOnly = 1036    // MariaDB with innodb_read_only
	)
	return isServerReadOnly(err) || isTransactionReadOnly(err) || postgresState(err) == notSupported || sqlcode.MySQL(err) == tableReadOnly
}

func isTransactionReadOnly(err error) bool {
	return postgresState(err) == "25006" || sqlcode.MySQL(err) == 1792
}

// isStatementTimeout reports that the server has cancelled a statement, as it does after a configured time.
func isStatementTimeout(err error) bool {
	return postgresState(err) == "57014" || slices.Contains([]int{1969, 3024}, sqlcode.MySQL(err))
}

// isInTransaction reports that MySQL refused to set the isolation level, because a transaction is open.
func isInTransaction(err error) bool { return sqlcode.MySQL(err) == 1568 }

// isOutsideTransaction reports that SQLite had nothing to roll back.
func isOutsideTransaction(err error) bool {
	return strings.Contains(err.Error(), "no transaction is active")
}

func isSavepointGone(err error) bool {
	switch postgresState(err) {
	case "3B001", "25P01": // invalid_savepoint_specification, no_active_sql_transaction
		return true
	}
	const doesNotExist = 1305
	return sqlcode.MySQL(err) == doesNotExist || strings.Contains(err.Error(), "no such savepoint")
}

// isAborted reports that PostgreSQL refused a statement because an earlier one of the transaction had failed.
func isAborted(err error) bool { return postgresState(err) == "25P02" }

// isCreateRace includes the errors of PostgreSQL's CREATE TABLE IF NOT EXISTS when another session creates the table.
func isCreateRace(err error) bool {
	return sqlcode.Conflict(err) || slices.Contains([]string{"23505", "42P07", "42710"}, postgresState(err))
}
