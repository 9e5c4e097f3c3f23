package sqlfence

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"regexp"

	"github.com/tenure-go/tenure/ownership"
)

// ErrSuperseded means that the fence's row is not as this Writer left it, though no higher token is stored. Either another
// Writer took over with the same token, or the database lost commits in a failover or restore. The write was not applied.
var ErrSuperseded = errors.New("another writer has the same token, or the database lost commits; take over again and reload the state")

var (
	errTimeout        = errors.New("no response in time: another transaction holds the fence's lock, or the database, its synchronous replica or the connection pool is unavailable")
	errConnectionLost = errors.New("the connection ended during the transaction; the server also ends one that pauses for Config.Timeout")
	errEnded          = errors.New("the transaction was committed or rolled back inside the function; return every statement's error, and do not commit, roll back or run DDL")
	errNilFence       = ownership.Invalid("Fence", "nil", "must come from New", "check the error that New returned")
)

// The drivers share no error type. PostgreSQL's have a SQLState method, and the others are recognised by their text.
var (
	conflictState    = regexp.MustCompile(`^(40001|40P01)$`)
	conflictText     = regexp.MustCompile(`(^|: )(Error (1213|1205|1020)\b|database (table )?is locked)`)
	outageState      = regexp.MustCompile(`^(08...|57P0[1235]|57014|53300|55P03|25P03)$`)
	outageText       = regexp.MustCompile(`(^|: )(Error (1040|1053|1927|4031)\b|invalid connection|conn closed)`)
	noSavepointState = regexp.MustCompile(`^(3B001|25P01)$`)
	noSavepointText  = regexp.MustCompile(`(^|: )(Error 1305\b|no such savepoint)`)
	readOnlyText     = regexp.MustCompile(`(^|: )Error 1792\b`)
	// PostgreSQL's CREATE TABLE IF NOT EXISTS fails with these when another session creates the table.
	createRaceState = regexp.MustCompile(`^(23505|42P07|42710)$`)
)

func sqlState(err error) string {
	var e interface{ SQLState() string }
	if errors.As(err, &e) {
		return e.SQLState()
	}
	return ""
}

// isConflict reports a serialization failure, a deadlock or a busy database.
func isConflict(err error) bool {
	return conflictState.MatchString(sqlState(err)) || conflictText.MatchString(err.Error())
}

func isSavepointGone(err error) bool {
	return noSavepointState.MatchString(sqlState(err)) || noSavepointText.MatchString(err.Error())
}

// isAborted reports that PostgreSQL refused a statement because an earlier one of the transaction had failed.
func isAborted(err error) bool { return sqlState(err) == "25P02" }

// isReadOnly reports that MySQL refused a write in a read-only transaction.
func isReadOnly(err error) bool { return err != nil && readOnlyText.MatchString(err.Error()) }

func isCreateRace(err error) bool {
	return isConflict(err) || createRaceState.MatchString(sqlState(err))
}

// isTransient reports whether one of the fence's own statements may succeed if it is retried.
func isTransient(err error) bool {
	if state := sqlState(err); state != "" {
		return conflictState.MatchString(state) || outageState.MatchString(state)
	}
	for _, target := range []error{errTimeout, errUnreplicated, driver.ErrBadConn, sql.ErrConnDone, io.EOF, io.ErrUnexpectedEOF} {
		if errors.Is(err, target) {
			return true
		}
	}
	_, network := errors.AsType[*net.OpError](err)
	_, dns := errors.AsType[*net.DNSError](err)
	return network || dns || isConflict(err) || outageText.MatchString(err.Error())
}
