package sqlsink

import (
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/internal/drivers/sqlcode"
	"github.com/tenure-go/tenure/sqlfence"
)

// describe names the kind of a database's error for the published status, or returns "".
func describe(err error) string {
	switch {
	case errors.Is(err, sqlfence.ErrPartialCommit):
		return "Apply has ended its transaction; see sqlfence.ErrPartialCommit"
	case sqlcode.MySQL(err) != 0:
		return fmt.Sprint("MySQL error ", sqlcode.MySQL(err))
	case sqlcode.SQLite(err) != 0:
		return fmt.Sprint("SQLite error ", sqlcode.SQLite(err))
	case sqlcode.State(err) != "":
		return "SQLSTATE " + sqlcode.State(err)
	}
	return ""
}
