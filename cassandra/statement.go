package cassandra

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/scylladb/gocqlx/v2"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/ownership"
)

// Statement is an INSERT, UPDATE or DELETE on a fenced table. Create one with [CQL] or [Bound].
type Statement struct {
	text string
	args []any
	err  error
}

// CQL returns a statement with one value per bind marker, in order.
func CQL(text string, args ...any) Statement { return Statement{text: text, args: args} }

// Bound returns the statement and values of a gocqlx query, after BindStruct or BindMap for example. The query is
// not executed, and options such as its consistency are ignored.
func Bound(q *gocqlx.Queryx) Statement {
	if q == nil || q.Query == nil {
		return Statement{err: ownership.Invalid("query", "nil", "must not be nil", "")}
	}
	err := q.Err()
	if cqlclient.HasTimestamp(q.Query) {
		err = errors.Join(err, ownership.Invalid("query", "WithTimestamp", "must not set a timestamp", "remove it, because the fence orders the writes"))
	}
	return Statement{text: q.Statement(), args: q.Values(), err: err}
}

// newCall validates and encodes a write before it is queued, so that its errors cannot fail a shared batch.
func (w *Writer) newCall(ctx context.Context, id *string, stmts []Statement) (*call, error) {
	c := &call{}
	_, err := w.bindAll(ctx, c, stmts)
	if len(stmts) == 0 {
		err = &statementError{ownership.Invalid("statements", "none", "must be at least one", "")}
	}
	if id == nil {
		return c, err
	}
	op, opErr := w.f.operationRow(*id)
	if opErr != nil {
		return c, errors.Join(opErr, err)
	}
	if slices.Contains(c.Keys, op.key) {
		err = errors.Join(err, &statementError{ownership.Invalid("operation", fmt.Sprintf("%.60q", *id), "must not write to the row that records it", "make FenceConfig.OperationKey return keys that no data row uses")})
	}
	c.Value.op, c.ID, c.Keys = op, op.key, append(c.Keys, op.key)
	c.Rows, c.Bytes = c.Rows+1, c.Bytes+statementOverhead+len(op.key)
	return c, err
}

// bindAll adds the statements to c and enforces the size limits.
func (w *Writer) bindAll(ctx context.Context, c *call, stmts []Statement) ([]preparedStatement, error) {
	if len(stmts) > MaxStatements {
		return nil, &statementError{ownership.Invalid("number of statements", len(stmts), fmt.Sprintf("must be at most MaxStatements = %d", MaxStatements), "split the write")}
	}
	var errs []error
	prepared, used := make([]preparedStatement, len(stmts)), rowUses{}
	for i, s := range stmts {
		if ctx.Err() != nil {
			return nil, cqlclient.ContextError(ctx)
		}
		if err := w.f.checkSize(max(c.Bytes, len(s.text))); err != nil {
			return nil, err
		}
		var err error
		if prepared[i], err = w.prepare(ctx, s); err == nil {
			if err = w.bind(c, prepared[i], s, used); err == nil {
				continue
			}
			err = &statementError{err}
		}
		if err = fmt.Errorf("statement %d: %w", i+1, err); !errors.Is(err, ErrStatement) {
			return nil, err
		}
		if errs = append(errs, err); len(errs) == maxReported {
			break
		}
	}
	return prepared, cmp.Or(errors.Join(errs...), w.f.checkSize(c.Bytes))
}

// rowUses records how the statements of one call use each row.
type rowUses map[rowUse]bool

type rowUse struct {
	row     string
	deletes bool
	insert  string // the text of an INSERT
}

// add rejects a statement that is certain to lose data, because all statements of a call share one timestamp.
func (u rowUses) add(row string, s preparedStatement) error {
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

// bind adds a statement to c. It copies the encoded values, so that retries send the same data.
func (w *Writer) bind(c *call, ps preparedStatement, s Statement, used rowUses) error {
	if len(ps.args) != len(s.args) {
		return fmt.Errorf("it has %s and got %s; give one value for each marker", plural(len(ps.args), "marker"), plural(len(s.args), "value"))
	}
	sent := make([]any, len(ps.args))
	for i, a := range ps.args {
		if sent[i] = s.args[i]; cqlclient.IsUnset(sent[i]) {
			continue
		}
		b, err := cqlclient.Marshal(a.TypeInfo, s.args[i])
		if err != nil {
			return fmt.Errorf("value of %s: %w", a.Name, err)
		}
		sent[i] = cqlclient.Raw(bytes.Clone(b))
		c.Bytes += len(b)
	}
	if err := checkClusteringSize(sent, ps.clusteringMarkers, ps.clusteringLiteralBytes); err != nil {
		return err
	}
	for i, at := range ps.key {
		if own := w.key[i]; !equal(sent[at], own) {
			return ownership.Invalid("partition key", w.f.table.Partition[i]+" = "+formatValue(s.args[at]),
				"must be that of "+w.location, "a write is atomic within one partition only")
		}
	}
	c.Rows, c.Bytes = c.Rows+1, c.Bytes+statementOverhead
	if len(sent) == 0 || len(ps.Text) > longText {
		c.Bytes += len(ps.Text)
	}
	c.Alone = c.Alone || ps.unbatchable
	if ps.row != nil {
		key, ok := rowKey(sent, ps.row)
		if err := used.add(key, ps); err != nil {
			return err
		}
		c.Keys = append(c.Keys, key)
		c.Alone = c.Alone || !ok
	}
	if ps.static {
		c.Keys = append(c.Keys, staticRow)
	}
	c.Value.stmts = append(c.Value.stmts, cqlclient.Statement{CQL: ps.Text, Args: sent, ReturnsRows: ps.Conditional})
	return nil
}

// staticRow is the key of the static columns. No clustering key encodes to it.
const staticRow = ""

// rowKey encodes the clustering key of a row.
func rowKey(args []any, positions []int) (string, bool) {
	var key []byte
	for _, i := range positions {
		b, ok := args[i].(cqlclient.Raw)
		if !ok {
			return "", false // unset
		}
		key = append(binary.BigEndian.AppendUint32(key, uint32(len(b))), b...)
	}
	return string(key), true
}

func equal(sent any, want cqlclient.Raw) bool {
	b, ok := sent.(cqlclient.Raw)
	return ok && b != nil && bytes.Equal(b, want)
}
