// Package cqlbackup copies small Cassandra tables through CQL, because the test servers have no JMX port for snapshots.
package cqlbackup

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// cell is a value of any column, as it is stored.
type cell []byte

func (c cell) MarshalCQL(gocql.TypeInfo) ([]byte, error) { return c, nil }

func (c *cell) UnmarshalCQL(_ gocql.TypeInfo, data []byte) error {
	*c = slices.Clone(data)
	return nil
}

// Take copies tables. restore truncates them, and then inserts the copied rows in the order of the tables.
func Take(t testing.TB, db *gocql.Session, tables ...string) (restore func()) {
	var inserts []*gocql.Query
	for _, table := range tables {
		rows := db.Query("SELECT * FROM " + table).Iter()
		for {
			insert := readRow(db, table, rows)
			if insert == nil {
				break
			}
			inserts = append(inserts, insert)
		}
		testutil.Must(t, rows.Close())
	}
	return func() {
		Truncate(t, db, tables...)
		for _, insert := range inserts {
			testutil.Must(t, insert.Exec())
		}
	}
}

// Truncate empties tables.
func Truncate(t testing.TB, db *gocql.Session, tables ...string) {
	for _, table := range tables {
		testutil.Must(t, db.Query("TRUNCATE "+table).Exec())
	}
}

// readRow returns the INSERT of the next row, or nil.
func readRow(db *gocql.Session, table string, rows *gocql.Iter) *gocql.Query {
	cells := make([]cell, len(rows.Columns()))
	var destinations []any
	for i := range cells {
		destinations = append(destinations, &cells[i])
	}
	if !rows.Scan(destinations...) {
		return nil
	}
	var names []string
	var values []any
	for i, column := range rows.Columns() {
		if cells[i] != nil {
			names = append(names, column.Name)
			values = append(values, cells[i])
		}
	}
	markers := "?" + strings.Repeat(", ?", len(names)-1)
	return db.Query(fmt.Sprintf("INSERT INTO %s (%s) VALUES (%s)", table, strings.Join(names, ", "), markers), values...)
}
