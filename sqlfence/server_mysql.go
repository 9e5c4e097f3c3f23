package sqlfence

import (
	"context"
	"database/sql"
	"errors"

	"github.com/tenure-go/tenure/internal/drivers/sqlcode"
)

// mysqlServer holds the properties of a MySQL or MariaDB server on which the fence's statements depend.
type mysqlServer struct {
	variablePrefix string // of read_only and isolation, which older MariaDB versions spell differently
	logsStatements bool   // InnoDB then refuses writes at read committed
	hasNamedLocks  bool   // some Galera versions refuse them
}

func inspectMySQL(ctx context.Context, db *sql.DB) (mysqlServer, error) {
	s := mysqlServer{variablePrefix: "transaction_"}
	err := db.QueryRowContext(ctx, "SHOW VARIABLES LIKE 'transaction_read_only'").Scan(new(string), new(string))
	if errors.Is(err, sql.ErrNoRows) {
		s.variablePrefix = "tx_"
	} else if err != nil {
		return s, err
	}
	var format string
	err = db.QueryRowContext(ctx, "SHOW VARIABLES WHERE variable_name = 'binlog_format' AND @@log_bin").Scan(new(string), &format)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return s, err
	}
	s.logsStatements = format == "STATEMENT"

	label := newSessionLabel()
	_, err = db.ExecContext(ctx, "SELECT GET_LOCK("+label+", 0), RELEASE_LOCK("+label+")")
	s.hasNamedLocks = err == nil
	if sqlcode.MySQL(err) != 0 && !isTransient(err) {
		return s, nil
	}
	return s, err
}
