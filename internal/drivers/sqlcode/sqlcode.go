// Package sqlcode reads the error codes of SQL drivers without importing them. Every function accepts nil and wrapped errors.
package sqlcode

import (
	"errors"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/tenure-go/tenure/internal/drivers/errtext"
)

// State returns the five-character SQLSTATE of an error from pgx, lib/pq or go-sql-driver/mysql, or "".
func State(err error) string { return read(err).state }

// MySQL returns the error number of MySQL or MariaDB, or 0.
func MySQL(err error) int { return read(err).mysql }

// SQLite returns SQLite's extended result code, or 0. Its lowest byte is the primary result code.
func SQLite(err error) int { return read(err).sqlite }

// HasDriverError reports whether the codes come from a driver's error value, and not from a text.
func HasDriverError(err error) bool { return find(err) != code{} }

// Conflict reports a deadlock, a serialization failure, a lock wait timeout or a busy database.
func Conflict(err error) bool {
	c := read(err)
	switch {
	case c.mysql != 0:
		return mysqlConflicts[c.mysql]
	case c.sqlite != 0:
		return c.sqlite&0xff == sqliteBusy || c.sqlite == sqliteProtocol || c.sqlite == sqliteLockedSharedCache
	}
	return postgresConflicts[c.state]
}

var postgresConflicts = map[string]bool{
	"40001": true, // serialization_failure
	"40P01": true, // deadlock_detected
	"55P03": true, // lock_not_available
}

var mysqlConflicts = map[int]bool{
	1020: true, // ER_CHECKREAD, from MariaDB's snapshot isolation
	1205: true, // ER_LOCK_WAIT_TIMEOUT
	1213: true, // ER_LOCK_DEADLOCK
	3101: true, // ER_TRANSACTION_ROLLBACK_DURING_COMMIT, from Group Replication
	3572: true, // ER_LOCK_NOWAIT
}

// Plain SQLITE_LOCKED is no conflict here. Its cause is on the same connection, so it would recur.
const (
	sqliteBusy              = 5
	sqliteProtocol          = 15 // a lost race for the WAL's locks
	sqliteLockedSharedCache = 262
)

// code is what one driver's error says.
type code struct {
	state  string
	mysql  int
	sqlite int
}

// read prefers a driver's error value to any text, because a message can quote the user's data.
func read(err error) code {
	if err == nil {
		return code{}
	}
	if c := find(err); c != (code{}) {
		return c
	}
	return parse(err.Error())
}

// find returns the code of the first driver error in the tree of err.
func find(err error) code {
	if err == nil {
		return code{}
	}
	if c := codeOf(err); c != (code{}) {
		return c
	}
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return find(errors.Unwrap(err))
	}
	for _, inner := range joined.Unwrap() {
		if c := find(inner); c != (code{}) {
			return c
		}
	}
	return code{}
}

func codeOf(err error) code {
	value := reflect.Indirect(reflect.ValueOf(err))
	if !value.IsValid() {
		return code{}
	}
	if e, ok := err.(interface{ SQLState() string }); ok {
		return code{state: e.SQLState()}
	}
	if value.Type().Name() == "MySQLError" {
		return parse(err.Error())
	}
	if !strings.Contains(value.Type().PkgPath(), "sqlite") {
		return code{}
	}
	if e, ok := err.(interface{ Code() int }); ok { // modernc.org/sqlite
		return code{sqlite: e.Code()}
	}
	if value.Kind() == reflect.Struct { // mattn/go-sqlite3
		if field := value.FieldByName("ExtendedCode"); field.CanInt() {
			return code{sqlite: int(field.Int())}
		}
	}
	return code{}
}

var message = regexp.MustCompile(`(?:^|: )(?:Error (\d{4,5})(?: \((\w{5})\))?:|database (table )?is locked)`)

// parse reads the first message of MySQL or of a locked SQLite database in text.
func parse(text string) code {
	match := message.FindStringSubmatch(errtext.Ends(text))
	switch {
	case match == nil:
		return code{}
	case match[1] != "":
		number, _ := strconv.Atoi(match[1]) // at most five digits
		return code{mysql: number, state: match[2]}
	case match[3] != "":
		return code{sqlite: sqliteLockedSharedCache}
	}
	return code{sqlite: sqliteBusy}
}
