package cassandra

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/gocql/gocql"
	"github.com/scylladb/gocqlx/v2"

	"github.com/tenure-go/tenure/ownership"
)

// Statement is an INSERT, UPDATE or DELETE on a fenced table: see [CQL] and
// [Bound].
type Statement struct {
	text string
	args []any
	err  error
}

// CQL is a statement with its values, as gocql takes them.
func CQL(text string, args ...any) Statement { return Statement{text: text, args: args} }

// Bound is the statement of a gocqlx query that has its values bound, by
// BindStruct or BindMap for example. The query itself is not executed, and need
// not be: consistency and the like are the fence's business.
func Bound(q *gocqlx.Queryx) Statement {
	if q == nil || q.Query == nil {
		return Statement{err: ownership.Invalid("query", "nil", "must not be nil", "")}
	}
	err := q.Err()
	if customTimestamp(q.Query) {
		err = errors.Join(err, ownership.Invalid("query", "WithTimestamp", "must not set a timestamp", "the order of writes is the fence's business: leave it out"))
	}
	return Statement{text: q.Statement(), args: q.Values(), err: err}
}

// customTimestamp reports whether WithTimestamp was called, which gocql tells
// nobody.
func customTimestamp(q *gocql.Query) bool {
	f := reflect.ValueOf(q).Elem().FieldByName("defaultTimestampValue")
	return f.IsValid() && f.CanInt() && f.Int() != 0
}

// errPrepared stops gocql between preparing a statement and sending it.
var errPrepared = errors.New("prepared")

// prepare lets the server look at a statement without executing it, and returns
// what values it takes. The driver keeps the prepared statement for later.
func (f *Fence) prepare(ctx context.Context, r route, cql string) (gocql.QueryInfo, error) {
	return send(ctx, r, func(ctx context.Context) (gocql.QueryInfo, error) {
		var info gocql.QueryInfo
		b := f.session.NewBatch(gocql.UnloggedBatch).WithContext(ctx).RetryPolicy(nil)
		b.Bind(cql, func(q *gocql.QueryInfo) ([]any, error) {
			info = *q
			return nil, errPrepared
		})
		err := f.session.ExecuteBatch(b)
		if errors.Is(err, errPrepared) {
			err = nil
		}
		return info, err
	})
}

// shape is what the text of a statement, and the server's view of it, tell about
// all statements of that text.
type shape struct {
	args []gocql.ColumnInfo
	// Which values are those of the partition key, and of the clustering key of the
	// one row that it changes. nil: not all are bound, or it is not one row.
	key, row []int
	static   bool // it changes, or may, columns that all rows share
	erases   bool // it deletes whole rows
	inserts  bool
	alone    bool // what it changes, or whether it does, cannot be told from its values
}

// maxShapes bounds the memory of shapes, for texts that have values in them.
const maxShapes = 1000

// shapeOf judges a statement whose text was checked. What it cannot judge is
// alone, which is safe: see call.
func shapeOf(cql string, info gocql.QueryInfo, t fencedTable) shape {
	all, m := words(cql)
	_, _, list := target(all)
	named := func(columns []string) bool {
		return slices.ContainsFunc(list, func(w word) bool { return slices.Contains(columns, w.text) })
	}
	s := shape{args: info.Args, static: named(t.static), erases: erases(list), inserts: list[0].is("insert")}
	if !m.named { // else the names are those of markers, not of columns
		s.key, s.row = bound(info.Args, t.partition), bound(info.Args, t.clustering)
	}
	if s.row != nil && !slices.ContainsFunc(s.row, func(i int) bool { return !plain(info.Args[i].TypeInfo) }) {
		s.alone = m.ranges
	} else {
		s.row, s.static = nil, true
		s.alone = m.ranges || named(t.clustering)
	}
	s.alone = s.alone || s.key == nil || slices.ContainsFunc(list, func(w word) bool { return w.is("if") })
	return s
}

// bound returns the places of the values of the columns, if each has one.
func bound(args []gocql.ColumnInfo, columns []string) []int {
	var places []int
	for _, name := range columns {
		place := -1
		for i, a := range args {
			if a.Name != name {
				continue
			}
			if place >= 0 {
				return nil
			}
			place = i
		}
		if place < 0 {
			return nil
		}
		places = append(places, place)
	}
	return places
}

// plain reports whether values of a type are equal only if their bytes are.
func plain(t gocql.TypeInfo) bool {
	switch t.Type() {
	case gocql.TypeAscii, gocql.TypeText, gocql.TypeVarchar, gocql.TypeBlob, gocql.TypeInt, gocql.TypeBigInt,
		gocql.TypeSmallInt, gocql.TypeTinyInt, gocql.TypeUUID, gocql.TypeTimeUUID, gocql.TypeTimestamp,
		gocql.TypeDate, gocql.TypeTime, gocql.TypeInet, gocql.TypeBoolean:
		return true
	}
	return false // 1.0 and 1.00 are one decimal
}

// examine returns the shape of a statement. The server looks at each text once,
// so that what it would refuse is known before anything is sent.
func (w *Writer) examine(ctx context.Context, s Statement) (shape, error) {
	f := w.f
	if s.err != nil {
		return shape{}, &statementError{s.err}
	}
	f.mu.Lock()
	known, ok := f.shapes[s.text]
	f.mu.Unlock()
	if ok {
		return known, nil
	}
	if err := checkStatement(s.text, f.table); err != nil {
		return shape{}, &statementError{err}
	}
	info, err := w.prepareSoon(ctx, s.text)
	if err != nil && ctx.Err() == nil && blameFor(err) != innocent {
		info, err = w.prepareSoon(ctx, s.text) // through another node
	}
	if err != nil {
		return shape{}, f.explain(ctx, err)
	}
	for _, c := range info.Args {
		if c.Keyspace != f.cfg.Keyspace || c.Table != f.cfg.Table {
			return shape{}, notFenced(c.Keyspace+"."+c.Table, f.name())
		}
	}
	made := shapeOf(s.text, info, f.table)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.shapes == nil || len(f.shapes) >= maxShapes {
		f.shapes = map[string]shape{}
	}
	f.shapes[s.text] = made
	return made, nil
}

func (w *Writer) prepareSoon(ctx context.Context, cql string) (gocql.QueryInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, w.f.cfg.RequestTimeout)
	defer cancel()
	return w.f.prepare(ctx, w.route, cql)
}

// forget drops all shapes: the table may have changed.
func (f *Fence) forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.shapes = nil
}

// newCall looks at the statements of a write. Whatever is wrong with them is
// known, all of it, before any is sent: afterwards the error of one would be that
// of its group, and could leave the outcome unknown.
func (w *Writer) newCall(ctx context.Context, id *string, stmts []Statement) (*call, error) {
	c := &call{done: make(chan struct{}), rows: len(stmts)}
	var faults []error
	if len(stmts) == 0 {
		faults = append(faults, ownership.Invalid("statements", "none", "must be at least one", ""))
	}
	if id != nil {
		var err error
		if c.op, err = w.f.operation(*id); err != nil {
			faults = append(faults, err)
		} else {
			c.rows, c.bytes = c.rows+1, c.bytes+perStatement+len(c.op.key)
		}
	}
	used := map[string][]use{}
	for i, s := range stmts {
		sh, err := w.examine(ctx, s)
		if err == nil {
			err = w.bind(c, sh, s, used)
		}
		if err != nil {
			faults = append(faults, fmt.Errorf("statement %d: %w", i+1, err))
		}
	}
	if c.op != nil {
		if slices.Contains(c.touches, c.op.key) {
			faults = append(faults, ownership.Invalid("operation", fmt.Sprintf("%.60q", *id), "must not write to the row that records it", "let FenceConfig.OperationKey keep operations and data apart"))
		}
		c.touches = append(c.touches, c.op.key)
	}
	return c, errors.Join(faults...)
}

// bind adds a statement to a call, with its values as they are sent, however
// often, whatever the caller does with its own meanwhile.
func (w *Writer) bind(c *call, sh shape, s Statement, used map[string][]use) error {
	if len(sh.args) != len(s.args) {
		return &statementError{fmt.Errorf("it has %s and got %s; give one value for each marker", counted(len(sh.args), "marker"), counted(len(s.args), "value"))}
	}
	sent := make([]any, len(sh.args))
	for i, a := range sh.args {
		if sent[i] = s.args[i]; sent[i] == any(gocql.UnsetValue) {
			continue
		}
		b, err := marshal(a.TypeInfo, s.args[i])
		if err != nil {
			return &statementError{fmt.Errorf("value of %s: %w", a.Name, err)}
		}
		sent[i] = marshaled(bytes.Clone(b))
		c.bytes += len(b)
	}
	for i, at := range sh.key {
		if own := w.key[i]; !equal(sent[at], own) {
			return ownership.Invalid("partition key", w.f.keys[i]+" = "+short(s.args[at]),
				"must be that of "+w.where, "one write is one atomic step in one partition")
		}
	}
	c.bytes += perStatement
	if len(sent) == 0 {
		c.bytes += len(s.text) // it is sent as it is
	}
	c.alone = c.alone || sh.alone
	if sh.row != nil {
		key, ok := rowKey(sent, sh.row)
		for _, u := range used[key] {
			if err := u.loses(sh, s.text); err != nil {
				return err
			}
		}
		used[key] = append(used[key], use{sh.erases, s.text})
		c.touches = append(c.touches, key)
		c.alone = c.alone || !ok
	}
	if sh.static {
		c.touches = append(c.touches, staticRow)
	}
	c.stmts = append(c.stmts, statement{cql: s.text, args: sent})
	return nil
}

// use is what a statement of the call does to a row.
type use struct {
	erases bool
	text   string
}

// loses says what another statement on the same row is sure to lose, or to make
// lost: see Write.
func (u use) loses(sh shape, text string) error {
	switch {
	case u.erases || sh.erases:
		return refuseStatement(text, "must not be in one call with another on the same row, of which one deletes it", "make two calls: a deletion wins against what has its timestamp")
	case sh.inserts && u.text == text:
		return refuseStatement(text, "must not insert the same row twice in one call", "make two calls, or leave the first out: of equal timestamps the greater value stays, cell by cell")
	}
	return nil
}

// perStatement is what a statement weighs beside its values, about.
const perStatement = 32

// staticRow stands for the columns that all rows share; no clustering key is
// encoded like it.
const staticRow = ""

// rowKey encodes the clustering key of a row.
func rowKey(args []any, places []int) (string, bool) {
	var key []byte
	for _, i := range places {
		b, ok := args[i].(marshaled)
		if !ok {
			return "", false // unset
		}
		key = append(binary.BigEndian.AppendUint32(key, uint32(len(b))), b...)
	}
	return string(key), true
}

func equal(sent any, want marshaled) bool {
	b, ok := sent.(marshaled)
	return ok && b != nil && bytes.Equal(b, want)
}

// marshaled is a value as it goes over the wire; nil is null.
type marshaled []byte

// MarshalCQL implements gocql.Marshaler.
func (m marshaled) MarshalCQL(gocql.TypeInfo) ([]byte, error) { return m, nil }

// marshal shields from marshalers that panic.
func marshal(t gocql.TypeInfo, v any) (b []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("marshaling a %T panicked: %v", v, p)
		}
	}()
	return gocql.Marshal(t, v)
}
