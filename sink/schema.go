package sink

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
)

// The static columns that store the position of a partition of Config.Table.
const (
	sourceColumn = "source"        // text: the Kafka partition and its topic's id
	offsetColumn = "source_offset" // bigint: the offset of the next record
)

// AddColumns returns the statement that adds the sink's columns to a table, which also needs those of
// [cassandra.AddColumns]. The same notes apply to both statements.
func AddColumns(keyspace, table string) string {
	return fmt.Sprintf("ALTER TABLE %s.%s ADD IF NOT EXISTS (%s text STATIC, %s bigint STATIC)", quote(keyspace), quote(table), sourceColumn, offsetColumn)
}

// offsetTable stores the position of each Kafka partition in the keyed layout.
const offsetTable = "tenure_offset"

// CreateOffsetTable returns the statement that creates tenure_offset. Use the keyspace of Config.Table.
func CreateOffsetTable(keyspace string) string {
	return fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s.%s (target text, topic text, part int, none int, %s bigint STATIC, %s bigint STATIC, %s uuid STATIC, %s text STATIC, %s bigint STATIC, PRIMARY KEY ((target, topic, part), none))",
		quote(keyspace), offsetTable, cqlname.FenceColumn, cqlname.FenceSeqColumn, cqlname.FenceBatchColumn, sourceColumn, offsetColumn)
}

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// inspectTable verifies the sink's columns and returns a WHERE clause for one partition.
func inspectTable(ctx context.Context, session *gocql.Session, keyspace, name string) (where string, err error) {
	rows := session.Query("SELECT column_name, kind, position, type FROM system_schema.columns WHERE keyspace_name = ? AND table_name = ?", keyspace, name).
		WithContext(ctx).Iter()
	var column, kind, cqlType string
	var index int
	keys, found := map[int]string{}, map[string]string{}
	for rows.Scan(&column, &kind, &index, &cqlType) {
		found[column] = kind + " " + cqlType
		if kind == "partition_key" {
			keys[index] = column
		}
	}
	if err := rows.Close(); err != nil {
		return "", fmt.Errorf("reading the schema of %s.%s: %w", keyspace, name, err)
	}
	if len(found) == 0 {
		return "", ownership.Invalid("table "+keyspace+"."+name, "missing", "must exist", "create it, with the columns of sink.AddColumns")
	}
	var faults []error
	for _, c := range [][2]string{{sourceColumn, "static text"}, {offsetColumn, "static bigint"}} {
		if got := found[c[0]]; got == "" {
			faults = append(faults, ownership.Invalid("table "+keyspace+"."+name, "without a column "+c[0], "must have it, "+c[1], "run the statement of sink.AddColumns"))
		} else if got != c[1] {
			faults = append(faults, ownership.Invalid("column "+c[0]+" of table "+keyspace+"."+name, got, "must be "+c[1], "the sink reserves this name, so copy the data to a table that does not use it"))
		}
	}
	relations := make([]string, len(keys))
	for i := range relations {
		relations[i] = quote(keys[i]) + " = ?"
	}
	return strings.Join(relations, " AND "), errors.Join(faults...)
}
