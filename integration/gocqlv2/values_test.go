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
)

// cell is one value in a row of its own.
type cell struct {
	column
	row   int
	value any
}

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

// scanTypes are the Go types that a cell is scanned into. Driver v2 may refuse some, and must then do so for both sessions.
func (c cell) scanTypes() []reflect.Type {
	if c.row < 2 { // null and unset
		own := reflect.TypeOf(c.values[0])
		return []reflect.Type{own, reflect.PointerTo(own)}
	}
	return []reflect.Type{reflect.TypeOf(c.value), reflect.TypeFor[any]()}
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
		must(t, batch.Exec())
		for _, to := range targets {
			var stmts []cassandra.Statement
			for _, c := range all {
				if to.takes(c.column) {
					text, args := c.update(to.table, to.partition, valueOf(c))
					stmts = append(stmts, gocqlv2.CQL(text, args...))
				}
			}
			_, err := to.Write(t.Context(), stmts...)
			must(t, err)
		}
	}

	for _, column := range columns {
		t.Run(column.name(), func(t *testing.T) {
			t.Parallel()
			targets := slices.DeleteFunc(slices.Clone(targets), func(to *target) bool { return !to.takes(column) })
			for _, c := range cellsOf(column) {
				f.compareBytes(t, c, reference, targets)
				f.compareScans(t, c, reference, targets)
			}
		})
	}
	t.Logf("FIGURE %s: %d values in %d column types", t.Name(), len(all), len(columns))
}

func (f *fixture) compareBytes(t *testing.T, c cell, reference v2.UUID, targets []*target) {
	stored := func(table string, partition v2.UUID) []any {
		dest := []any{new(raw)}
		if c.isTuple() {
			dest = append(dest, new(raw))
		}
		must(t, f.plain.Query(c.query(table), partition, c.row).Scan(dest...))
		return dest
	}
	want := stored("plain", reference)
	if c.value == any(v2.UnsetValue) && *want[0].(*raw) == nil {
		t.Error("the first value is not stored")
	}
	for _, to := range targets {
		if got := stored(to.table, to.partition); !reflect.DeepEqual(got, want) {
			t.Errorf("the %s stores %#v as %x, want %x", to.kind, c.value, got[0], want[0])
		}
	}
}

func (f *fixture) compareScans(t *testing.T, c cell, reference v2.UUID, targets []*target) {
	for _, goType := range c.scanTypes() {
		want := c.destinations(goType)
		wantErr := scanPlain(f.plain.Query(c.query("plain"), reference, c.row), want)
		for _, to := range targets {
			got := c.destinations(goType)
			err := gocqlv2.Scan(to.Query(t.Context(), c.query(to.table), gocqlv2.Values(to.partition, c.row)...), got...)
			if (err == nil) != (wantErr == nil) || !reflect.DeepEqual(got, want) {
				t.Errorf("the %s scans %#v into a %v as %v (%v), want %v (%v)", to.kind, c.value, goType, got, err, want, wantErr)
			}
		}
		if wantErr != nil && c.row == 2 && goType.Kind() != reflect.Interface {
			t.Errorf("the first value cannot be scanned: %v", wantErr)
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
