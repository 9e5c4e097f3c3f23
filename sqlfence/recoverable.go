package sqlfence

import (
	"errors"
	"slices"
	"strings"

	"github.com/tenure-go/tenure/internal/drivers/sqlcode"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
)

// postgresRepairs are the codes and classes that an operator can end on the server.
var postgresRepairs = []string{
	"28",             // the login is refused
	"3D000", "3F000", // the database or the schema is missing
	"42501", "42P01", // a privilege or a table is missing
	"53", "58", // the disk or the memory is full, or failing
}

var mysqlRepairs = []int{
	1044, 1142, 1143, 1227, // a privilege is missing
	1045, 1129, 1130, 1698, 1820, 1862, 3118, 4151, // the login is refused
	1049, 1146, // the database or a table is missing
	3, 1021, 1030, 1037, 1041, 1114, // the disk, a table or the memory is full
}

// sqliteRepairs are PERM, READONLY, IOERR, FULL and CANTOPEN.
var sqliteRepairs = []int{3, 8, 10, 13, 14}

// markRecoverable marks the errors of takeovers and writes that an operator's repair or a new takeover can end.
func markRecoverable(err error) error {
	state := postgresState(err)
	switch {
	case errors.Is(err, ErrSuperseded) && !writeguard.HasRival(err),
		slices.ContainsFunc(postgresRepairs, func(prefix string) bool { return strings.HasPrefix(state, prefix) }),
		slices.Contains(mysqlRepairs, sqlcode.MySQL(err)),
		slices.Contains(sqliteRepairs, sqlcode.SQLite(err)&0xff),
		sqlcode.SQLite(err) != 0 && strings.Contains(err.Error(), "no such table"):
		return ownership.Recoverable(err)
	}
	return err
}
