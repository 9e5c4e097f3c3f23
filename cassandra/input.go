package cassandra

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/gocql/gocql"
	"github.com/scylladb/gocqlx/v2"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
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

// shape holds what all statements with one text have in common.
type shape struct {
	*cqlcheck.Statement
	args     []gocql.ColumnInfo
	key, row []int // marker positions of the partition and clustering key; nil if the values do not identify one
	static   bool  // the statement may change static columns
	alone    bool  // the statement has a condition, or its values do not identify the rows it changes
}

// maxShapes bounds the memory of shapes, for texts that have values in them.
const maxShapes = 1000

// shapeOf works out which rows a statement changes. When in doubt it keeps the statement out of shared batches.
func (f *Fence) shapeOf(parsed *cqlcheck.Statement, args []gocql.ColumnInfo) shape {
	s := shape{Statement: parsed, args: args}
	if parsed.Markers == len(args) {
		s.key, s.row = s.KeyMarkers(f.table.Partition), s.KeyMarkers(f.table.Clustering)
	}
	if slices.ContainsFunc(s.row, func(i int) bool { return !plain(args[i].TypeInfo) }) {
		s.row = nil
	}
	s.static, s.alone = s.row == nil, s.key == nil || s.Conditional
	for _, name := range s.Columns() {
		c, known := f.columns[name]
		s.static = s.static || c.kind == "static" || !known // a column added after NewFence may be static
		s.alone = s.alone || s.row == nil && slices.Contains(f.table.Clustering, name)
	}
	return s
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
	parsed, err := f.table.Check(s.text)
	if err != nil {
		return shape{}, &statementError{err}
	}
	args, err := w.prepareWithRetry(ctx, parsed)
	if err != nil {
		return shape{}, err
	}
	for _, c := range args {
		if err := cmp.Or(f.table.CheckName(c.Keyspace, c.Table), checkBindable(c)); err != nil {
			return shape{}, &statementError{err}
		}
	}
	made := f.shapeOf(parsed, args)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.shapes == nil || len(f.shapes) >= maxShapes {
		f.shapes = map[string]shape{}
	}
	f.shapes[s.text] = made
	return made, nil
}

// prepareWithRetry returns the statement's markers. It retries while ctx and the tenure last.
func (w *Writer) prepareWithRetry(ctx context.Context, s *cqlcheck.Statement) ([]gocql.ColumnInfo, error) {
	var retries retrier
	for misspelled := false; ; {
		try, cancel := context.WithTimeout(ctx, w.f.cfg.RequestTimeout)
		info, err := w.f.prepare(try, w.route, s.Text)
		cancel()
		if err == nil {
			return info.Args, nil
		}
		if causeOf(err) == causeUnknownName {
			if misspelled {
				return nil, &statementError{err}
			}
			if misspelled = w.f.mayBeMisspelled(ctx, s, err); misspelled {
				continue
			}
		}
		if err := w.awaitRetry(ctx, &retries, w.f.explain(ctx, err)); err != nil {
			return nil, err
		}
	}
}

// mayBeMisspelled reports whether the statement can be blamed for an unknown name. It cannot while nodes disagree on
// the schema, nor for a column that the table had when the fence was created.
func (f *Fence) mayBeMisspelled(ctx context.Context, s *cqlcheck.Statement, err error) bool {
	isNew := func(name string) bool { return f.columns[name] == columnInfo{} }
	if strings.HasPrefix(err.Error(), "Undefined column") && !slices.ContainsFunc(s.Columns(), isNew) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, f.cfg.RequestTimeout)
	defer cancel()
	return f.awaitSchema(ctx) == nil
}

// checkBindable rejects a marker for a whole tuple. gocql counts it as one marker per element, then fails or panics.
func checkBindable(c gocql.ColumnInfo) error {
	if t, ok := c.TypeInfo.(gocql.TupleTypeInfo); ok && len(t.Elems) > 1 {
		return ownership.Invalid("marker "+c.Name, "a whole tuple", "must be a type that gocql can bind", "use one marker per element, as in (?, ?)")
	}
	return nil
}

// forget drops all shapes: the table may have changed.
func (f *Fence) forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.shapes = nil
}

// MaxStatements is the largest number of statements in one call. Larger batches exceed the server's timeouts.
const MaxStatements = 10_000

// maxReported is the number of invalid statements after which validation stops.
const maxReported = 3

// newCall validates and encodes a write before it is queued, so that its errors cannot fail a shared batch.
func (w *Writer) newCall(ctx context.Context, id *string, stmts []Statement) (*call, error) {
	c := &call{done: make(chan struct{}), rows: len(stmts)}
	_, err := w.bindAll(ctx, c, stmts)
	if len(stmts) == 0 {
		err = &statementError{ownership.Invalid("statements", "none", "must be at least one", "")}
	}
	if id == nil {
		return c, err
	}
	op, opErr := w.f.operation(*id)
	if opErr != nil {
		return c, errors.Join(opErr, err)
	}
	if slices.Contains(c.touches, op.key) {
		err = errors.Join(err, &statementError{ownership.Invalid("operation", fmt.Sprintf("%.60q", *id), "must not write to the row that records it", "let FenceConfig.OperationKey keep operations and data apart")})
	}
	c.op, c.touches = op, append(c.touches, op.key)
	c.rows, c.bytes = c.rows+1, c.bytes+perStatement+len(op.key)
	return c, err
}

// bindAll adds the statements to c and enforces the size limits.
func (w *Writer) bindAll(ctx context.Context, c *call, stmts []Statement) ([]shape, error) {
	if len(stmts) > MaxStatements {
		return nil, &statementError{ownership.Invalid("number of statements", len(stmts), fmt.Sprintf("must be at most MaxStatements = %d", MaxStatements), "split the write")}
	}
	var faults []error
	shapes, used := make([]shape, len(stmts)), rowUses{}
	for i, s := range stmts {
		if ctx.Err() != nil {
			return nil, endOf(ctx)
		}
		if err := w.f.checkSize(max(c.bytes, len(s.text))); err != nil {
			return nil, err
		}
		var err error
		if shapes[i], err = w.examine(ctx, s); err == nil {
			if err = w.bind(c, shapes[i], s, used); err == nil {
				continue
			}
			err = &statementError{err}
		}
		if err = fmt.Errorf("statement %d: %w", i+1, err); !errors.Is(err, ErrStatement) {
			return nil, err
		}
		if faults = append(faults, err); len(faults) == maxReported {
			break
		}
	}
	return shapes, cmp.Or(errors.Join(faults...), w.f.checkSize(c.bytes))
}

func (f *Fence) checkSize(bytes int) error {
	if bytes <= f.cfg.MaxWriteBytes {
		return nil
	}
	return &statementError{ownership.Invalid("size of the write", fmt.Sprintf("at least %d bytes", bytes),
		fmt.Sprintf("must be at most FenceConfig.MaxWriteBytes = %d", f.cfg.MaxWriteBytes), "split the write, or raise the limit together with the server's max_mutation_size")}
}

// rowUses records how the statements of one call use each row.
type rowUses map[rowUse]bool

type rowUse struct {
	row     string
	deletes bool
	insert  string // the text of an INSERT
}

// add rejects a statement that is certain to lose data, because all statements of a call share one timestamp.
func (u rowUses) add(row string, s shape) error {
	insert := rowUse{row: row, insert: s.Text}
	switch {
	case u[rowUse{row: row, deletes: !s.DeletesRows()}]:
		return cqlcheck.Invalid(s.Text, "must not be in a call that both deletes and writes its row", "use two calls, because a deletion wins over a write with the same timestamp")
	case s.Kind != cqlcheck.Insert:
	case u[insert]:
		return cqlcheck.Invalid(s.Text, "must not insert the same row twice in one call", "use two calls or drop the first insert, because the greater value wins at equal timestamps")
	default:
		u[insert] = true
	}
	u[rowUse{row: row, deletes: s.DeletesRows()}] = true
	return nil
}

// bind adds a statement to a call, with its values as they are sent, however
// often, whatever the caller does with its own meanwhile.
func (w *Writer) bind(c *call, sh shape, s Statement, used rowUses) error {
	if len(sh.args) != len(s.args) {
		return fmt.Errorf("it has %s and got %s; give one value for each marker", counted(len(sh.args), "marker"), counted(len(s.args), "value"))
	}
	sent := make([]any, len(sh.args))
	for i, a := range sh.args {
		if sent[i] = s.args[i]; sent[i] == any(gocql.UnsetValue) {
			continue
		}
		b, err := marshal(a.TypeInfo, s.args[i])
		if err != nil {
			return fmt.Errorf("value of %s: %w", a.Name, err)
		}
		sent[i] = marshaled(bytes.Clone(b))
		c.bytes += len(b)
	}
	for i, at := range sh.key {
		if own := w.key[i]; !equal(sent[at], own) {
			return ownership.Invalid("partition key", w.f.table.Partition[i]+" = "+short(s.args[at]),
				"must be that of "+w.where, "one write is one atomic step in one partition")
		}
	}
	c.bytes += perStatement
	if len(sent) == 0 || len(sh.Text) > longText {
		c.bytes += len(sh.Text)
	}
	c.alone = c.alone || sh.alone
	if sh.row != nil {
		key, ok := rowKey(sent, sh.row)
		if err := used.add(key, sh); err != nil {
			return err
		}
		c.touches = append(c.touches, key)
		c.alone = c.alone || !ok
	}
	if sh.static {
		c.touches = append(c.touches, staticRow)
	}
	c.stmts = append(c.stmts, statement{cql: sh.Text, args: sent, returnsRows: sh.Conditional})
	return nil
}

// perStatement is what a statement weighs beside its values, about.
const perStatement = 32

// longText is the length above which a statement is assumed to carry its data in literals.
const longText = 1 << 10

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
	if reflect.TypeOf(v) == namedValueType {
		return nil, errors.New("batches do not support gocql.NamedValue; pass plain values in the order of the markers")
	}
	return gocql.Marshal(t, v)
}

var namedValueType = reflect.TypeOf(gocql.NamedValue("", nil))
