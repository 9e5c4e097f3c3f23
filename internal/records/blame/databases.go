package blame

import (
	"errors"
	"reflect"
	"regexp"
	"strings"

	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
	"github.com/tenure-go/tenure/internal/drivers/errtext"
	"github.com/tenure-go/tenure/internal/drivers/sqlcode"
)

// invalidCassandraValue matches the server's errors for a key or a value. Other invalid requests are faults of the query's text.
var invalidCassandraValue = regexp.MustCompile(`(?i)^(key may not be empty|key length of|invalid (null|unset) value|invalid byte for ascii` +
	`|invalid version for timeuuid|string didn't validate|rejected an oversized mutation|mutation of .* is too large)`)

func classifyCassandra(err error, tree []error) (_ Cause, found bool) {
	examined := errors.Is(err, cqlerror.ErrStatement) // Package cassandra has already blamed the data.
	if refusal, ok := cqlerror.AsServer(err); ok {
		return recordIf(examined || invalidCassandraValue.MatchString(refusal.Message())), true
	}
	for _, e := range tree {
		switch t := reflect.TypeOf(e); {
		case !strings.Contains(t.PkgPath(), "gocql"):
		case t.Name() == "MarshalError":
			return recordIf(examined || !cqlerror.IsWrongType(e.Error())), true
		case t.Name() == "UnmarshalError":
			return recordIf(examined), true
		}
	}
	return Outage, false
}

// classifySQL blames the record only for the errors that are about data.
func classifySQL(err error) (_ Cause, found bool) {
	if !sqlcode.HasDriverError(err) {
		err = errors.New(unquotedText(err))
	}
	number := sqlcode.MySQL(err)
	state := sqlcode.State(err)
	switch {
	case number == 1062, state == "23505": // A duplicate key can come from a race with another partition.
		return Doubtful, true
	case number != 0:
		return recordIf(mysqlBlamesData(number, state, err.Error())), true
	case sqlcode.SQLite(err) != 0:
		return recordIf(sqliteDataErrors[sqlcode.SQLite(err)&0xff]), true
	case state != "":
		return recordIf(postgresBlamesData(state, err.Error())), true
	}
	return Outage, false
}

func recordIf(aboutData bool) Cause {
	if aboutData {
		return Record
	}
	return Outage
}

// postgresConditionText matches a server's exhausted counters and queues, and a setting that it refuses at the login. They have the
// codes of an oversized or invalid value.
var postgresConditionText = anyPrefix(
	`database is not accepting commands`, `multixact "" limit exceeded`, `too many notifications in the NOTIFY queue`, `FATAL: `,
)

// postgresBlamesData reports whether an error of PostgreSQL is about data.
func postgresBlamesData(state, text string) bool {
	switch {
	case state == "2200H": // a sequence is exhausted
		return false
	case state == "54000", state == "22023":
		return !postgresConditionText.MatchString(errtext.Unquoted(text))
	case state == "23514": // the code of a check constraint also reports a partition that has not been created yet
		return !strings.Contains(text, "no partition of relation")
	case state == "42601": // the code of a syntax error also reports the text of a full-text search
		return strings.Contains(text, " in tsquery") || strings.Contains(text, " in tsvector")
	}
	return isDataState(state) || state == "P0001" || strings.HasPrefix(state, "54") // RAISE EXCEPTION; a value too large or too deeply nested
}

func mysqlBlamesData(number int, state, text string) bool {
	switch number {
	case 167: // an AUTO_INCREMENT column is exhausted
		return false
	case 1267, 1270, 1271: // a mix of collations; a parameter is coercible, unless the column cannot hold its characters
		return strings.Contains(text, "COERCIBLE")
	case 3988: // the same on MySQL 8
		return true
	case 1265, 1366, 1369, 3819: // truncated data, an incorrect value, CHECK OPTION and CHECK have a general SQLSTATE
		return true
	}
	return isDataState(state) || state == "45000" // SIGNAL
}

// isDataState matches the standard's classes for a data exception, a constraint violation and a check option violation.
func isDataState(state string) bool {
	return strings.HasPrefix(state, "22") || strings.HasPrefix(state, "23") || strings.HasPrefix(state, "44")
}

var sqliteDataErrors = map[int]bool{
	18: true, // SQLITE_TOOBIG
	19: true, // SQLITE_CONSTRAINT
	20: true, // SQLITE_MISMATCH
}
