package gocqlv2_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	v2 "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/gocqlv2"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// cell is one value in a row of its own.
type cell struct {
	column
	row   int
	value any
}

// The rows of a column that is not a tuple.
const (
	nullRow = iota
	unsetRow
	firstValueRow
)

// cellsOf adds null and unset to the values of a column.
func cellsOf(c column) (cells []cell) {
	values := append([]any{(*int)(nil), v2.UnsetValue}, c.values...)
	if c.isTuple() {
		values = c.values
	}
	for row, value := range values {
		cells = append(cells, cell{c, row, value})
	}
	return cells
}

// isTuple reports whether the column takes two markers and two destinations. Neither driver can bind a whole tuple.
func (c column) isTuple() bool { return strings.HasPrefix(c.cqlType, "frozen<tuple") }

// takes reports whether the target can write the column. A journal refuses the elements of a list that is not frozen.
func (to *target) takes(c column) bool {
	return to.kind != "journal" || !strings.HasPrefix(c.cqlType, "list<")
}

// update returns the statement that stores value in the cell.
func (c cell) update(table string, partition v2.UUID, value any) (text string, args []any) {
	markers := "?"
	args = []any{value}
	if c.isTuple() {
		markers = "(?, ?)"
		args = append([]any(nil), value.([]any)...)
	}
	return qualify(fmt.Sprintf("UPDATE ks.%s SET %s = %s WHERE p = ? AND c = ?", table, c.name(), markers)), append(args, partition, c.row)
}

func (c cell) query(table string) string {
	return qualify(fmt.Sprintf("SELECT %s FROM ks.%s WHERE p = ? AND c = ?", c.name(), table))
}

// destinations returns new pointers to a Go type.
func (c cell) destinations(t reflect.Type) []any {
	if c.isTuple() {
		return []any{new(v2.UUID), new(*sealed)}
	}
	return []any{reflect.New(t).Interface()}
}

// scanType is the Go type that a cell is scanned into. If driver v2 refuses it, it must do so for both sessions.
func (c cell) scanType() reflect.Type {
	first := reflect.TypeOf(c.values[0])
	switch {
	case c.isTuple():
		return first
	case c.row == nullRow:
		return reflect.PointerTo(first)
	case c.row == unsetRow: // it holds the first value
		return reflect.TypeFor[any]()
	}
	return reflect.TypeOf(c.value)
}

func TestEveryTypeMatchesPlainDriver(t *testing.T) {
	f := newFixture(t)
	targets := f.targets(t, "fenced", "plain")
	reference := v2.MustRandomUUID()
	var all []cell
	for _, c := range columns {
		all = append(all, cellsOf(c)...)
	}

	// Every cell first gets a value, so that null and unset have different results.
	for _, valueOf := range []func(cell) any{
		func(c cell) any { return c.values[0] },
		func(c cell) any { return c.value },
	} {
		batch := f.plain.Batch(v2.UnloggedBatch)
		for _, c := range all {
			text, args := c.update("plain", reference, valueOf(c))
			batch.Query(text, args...)
		}
		testutil.Must(t, batch.Exec())
		for _, to := range targets {
			var stmts []cassandra.Statement
			for _, c := range all {
				if to.takes(c.column) {
					text, args := c.update(to.table, to.partition, valueOf(c))
					stmts = append(stmts, gocqlv2.CQL(text, args...))
				}
			}
			_, err := to.Write(t.Context(), stmts...)
			testutil.Must(t, err)
		}
	}

	for _, column := range columns {
		t.Run(column.name(), func(t *testing.T) {
			targets := slices.DeleteFunc(slices.Clone(targets), func(to *target) bool { return !to.takes(column) })
			f.compareBytes(t, column, reference, targets)
			for _, c := range cellsOf(column) {
				f.compareScans(t, c, reference, targets)
			}
		})
	}
	testutil.Figure(t, "%d values in %d column types", len(all), len(columns))
}

// stored returns the bytes of a column's cells. A tuple has two values for each cell.
func (f *fixture) stored(t *testing.T, c column, table string, partition v2.UUID) (values []raw) {
	query := qualify(fmt.Sprintf("SELECT %s FROM ks.%s WHERE p = ? AND c < ?", c.name(), table))
	rows := f.plain.Query(query, partition, len(cellsOf(c))).Iter()
	dest := []any{new(raw)}
	if c.isTuple() {
		dest = append(dest, new(raw))
	}
	for rows.Scan(dest...) {
		for _, value := range dest {
			values = append(values, *value.(*raw))
		}
	}
	testutil.Must(t, rows.Close())
	return values
}

func (f *fixture) compareBytes(t *testing.T, c column, reference v2.UUID, targets []*target) {
	want := f.stored(t, c, "plain", reference)
	if len(want) < len(cellsOf(c)) || !c.isTuple() && (want[nullRow] != nil || want[unsetRow] == nil) {
		t.Fatalf("driver v2 has stored %x", want)
	}
	for _, to := range targets {
		if got := f.stored(t, c, to.table, to.partition); !reflect.DeepEqual(got, want) {
			t.Errorf("the %s stores %#v, want %#v", to.kind, got, want)
		}
	}
}

func (f *fixture) compareScans(t *testing.T, c cell, reference v2.UUID, targets []*target) {
	want := c.destinations(c.scanType())
	wantErr := scanPlain(f.plain.Query(c.query("plain"), reference, c.row), want)
	if wantErr != nil && (c.row == nullRow || c.row == firstValueRow) {
		t.Errorf("driver v2 cannot scan row %d: %v", c.row, wantErr)
	}
	for _, to := range targets {
		got := c.destinations(c.scanType())
		err := gocqlv2.Scan(to.Query(t.Context(), c.query(to.table), gocqlv2.Values(to.partition, c.row)...), got...)
		if (err == nil) != (wantErr == nil) || !reflect.DeepEqual(got, want) {
			t.Errorf("the %s scans %#v into a %v as %v (%v), want %v (%v)", to.kind, c.value, c.scanType(), got, err, want, wantErr)
		}
	}
}

// scanPlain returns a panic of driver v2 as an error. The driver panics on null in a nil interface.
func scanPlain(q *v2.Query, dest []any) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return q.Scan(dest...)
}
