package sqlfence

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/drivers/sqlcode"
	"github.com/tenure-go/tenure/ownership"
)

// formatVersion is the version of the tables, which tenure_schema stores.
const formatVersion = 1

// column is a bigint if size is 0, and otherwise a byte string. Names are bytes, because MySQL's collations ignore case and
// trailing spaces.
type column struct {
	name string
	size int
	key  bool
}

type table struct {
	name    string
	columns []column
}

var tables = []table{
	{"tenure_fence", []column{{"name", ownership.MaxResource, true}, {name: "token"}, {name: "commit_id"}, {name: "checkpoint", size: MaxCheckpoint}}},
	{"tenure_operation", []column{{"name", ownership.MaxResource, true}, {"id", 1 + MaxOperation, true}, {name: "expires"}}},
	{"tenure_schema", []column{{name: "format", key: true}}},
}

func (d Dialect) typeOf(c column) string {
	if c.size == 0 {
		return "bigint"
	}
	return map[Dialect]string{PostgreSQL: "bytea", MySQL: fmt.Sprintf("varbinary(%d)", c.size), SQLite: "blob"}[d]
}

// Schema returns the idempotent statements that create the tables, for use in a migration tool.
func Schema(d Dialect) ([]string, error) {
	if err := d.validate(); err != nil {
		return nil, err
	}
	var ddl []string
	for _, t := range tables {
		var parts, key []string
		for _, c := range t.columns {
			if parts = append(parts, c.name+" "+d.typeOf(c)+" NOT NULL"); c.key {
				key = append(key, c.name)
			}
		}
		parts = append(parts, "PRIMARY KEY ("+strings.Join(key, ", ")+")")
		if t.name == "tenure_operation" { // the index for purging, in the one form that all three databases accept here
			parts = append(parts, "UNIQUE (name, expires, id)")
		}
		create := fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s (%s)", t.name, strings.Join(parts, ", "))
		if d == MySQL {
			create += " ENGINE = InnoDB"
		}
		ddl = append(ddl, create)
	}
	return append(ddl, d.insertIfAbsent(fmt.Sprintf("tenure_schema (format) VALUES (%d)", formatVersion))), nil
}

// CreateSchema runs the statements of [Schema] in the connection's default schema, and checks the result. Several processes
// may call it at once. If the tables exist, it needs no privilege to create them.
func CreateSchema(ctx context.Context, db *sql.DB, d Dialect) error {
	ddl, err := Schema(d)
	err = errors.Join(err, checkArguments(ctx, db))
	backoff := retry.Backoff{Min: 20 * time.Millisecond, Max: time.Second}
	for retries := 8; err == nil && len(ddl) > 0; {
		if err = execWritable(ctx, db, ddl[0]); err == nil {
			ddl = ddl[1:]
		} else if retries--; retries >= 0 && isCreateRace(err) {
			err = backoff.Wait(ctx)
		}
	}
	switch {
	case err == nil:
		err = d.checkSchema(ctx, db)
	case isDenied(err):
		err = d.checkAfterDenial(ctx, db, err)
	}
	if err != nil {
		return fmt.Errorf("sqlfence.CreateSchema: %w", err)
	}
	return nil
}

// checkAfterDenial checks the schema after the server denied a statement of [Schema]. It reports the denial only if the
// schema is wrong, and returns any other error of the check alone.
func (d Dialect) checkAfterDenial(ctx context.Context, db *sql.DB, denial error) error {
	err := d.checkSchema(ctx, db)
	if !errors.Is(err, ownership.ErrInvalid) {
		return err
	}
	return fmt.Errorf("%w; changing the schema needs an administrator: %w", err, denial)
}

// isDenied reports whether a statement lacked a privilege. Servers check that before they notice that a table exists.
func isDenied(err error) bool {
	return postgresState(err) == "42501" || sqlcode.MySQL(err) == 1142
}

// execWritable runs the statement, and discards read-only and broken connections until it has tried a new one.
func execWritable(ctx context.Context, db *sql.DB, statement string) error {
	for suspects := db.Stats().OpenConnections; ; suspects-- {
		conn, err := db.Conn(ctx)
		if err != nil {
			return err
		}
		_, err = conn.ExecContext(ctx, statement)
		if !isSessionReadOnly(err) && !errors.Is(err, driver.ErrBadConn) {
			conn.Close()
			return err
		}
		discard(conn)
		if suspects == 0 {
			return err
		}
	}
}

// columnQueries return each column's name and type, whether it is in the primary key, and whether its table is
// transactional and crash-safe.
var columnQueries = map[Dialect]string{
	PostgreSQL: `SELECT attname, format_type(atttypid, atttypmod), coalesce(attnum = ANY(indkey), false), relpersistence = 'p'
		FROM pg_attribute JOIN pg_class c ON c.oid = attrelid LEFT JOIN pg_index ON indrelid = attrelid AND indisprimary
		WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped`,
	MySQL: `SELECT column_name, IF(data_type = 'bigint', data_type, column_type), column_key = 'PRI', engine <=> 'InnoDB'
		FROM information_schema.columns JOIN information_schema.tables USING (table_schema, table_name)
		WHERE table_schema = DATABASE() AND table_name = ?`,
	SQLite: `SELECT name, lower(type), pk > 0, 1 FROM pragma_table_info(?)`,
}

func (d Dialect) checkSchema(ctx context.Context, db *sql.DB) error {
	for _, t := range tables {
		if err := d.checkTable(ctx, db, t); err != nil {
			return err
		}
	}
	var format int
	if err := db.QueryRowContext(ctx, "SELECT coalesce(max(format), 0) FROM tenure_schema").Scan(&format); err != nil {
		return fmt.Errorf("reading tenure_schema: %w", err)
	}
	if format != formatVersion {
		return ownership.Invalid("the format in tenure_schema", format, fmt.Sprintf("must be %d", formatVersion), "run CreateSchema if it is lower, and upgrade Tenure if it is higher")
	}
	return nil
}

func (d Dialect) checkTable(ctx context.Context, db *sql.DB, t table) error {
	rows, err := db.QueryContext(ctx, columnQueries[d], t.name)
	if err != nil {
		return fmt.Errorf("reading the schema with Dialect %s: %w", d, err)
	}
	defer rows.Close()
	inKey := map[bool]string{true: " in the primary key"}
	found, durable := map[string]string{}, false
	for rows.Next() {
		var name, kind string
		var key bool
		if err := rows.Scan(&name, &kind, &key, &durable); err != nil {
			return err
		}
		found[name] = kind + inKey[key]
	}
	const remedy = "alter it to match sqlfence.Schema"
	switch {
	case rows.Err() != nil:
		return rows.Err()
	case len(found) == 0:
		return ownership.Invalid("table "+t.name, "missing", "must exist in the connection's default schema", "run CreateSchema, and check this user's grants")
	case !durable:
		return ownership.Invalid("table "+t.name, "not crash-safe", "must be a logged PostgreSQL table or an InnoDB table", remedy)
	}
	var errs []error
	for _, c := range t.columns {
		if want := d.typeOf(c) + inKey[c.key]; found[c.name] != want {
			errs = append(errs, ownership.Invalid("column "+t.name+"."+c.name, cmp.Or(found[c.name], "missing"), "must be "+want, remedy))
		}
	}
	return errors.Join(errs...)
}
