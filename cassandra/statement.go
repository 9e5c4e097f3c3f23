package cassandra

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
	"github.com/tenure-go/tenure/ownership"
)

// Statement is an INSERT, UPDATE or DELETE on a fenced table. Create one with [CQL] or [BoundQuery].
//
// Fences and journals refuse gocql.NamedValue, one marker for a whole tuple, a null element in a collection, and a key over 65,535
// bytes. An indexed value has at most 65,534 bytes, and an indexed vector must be within ±1e17. In a storage-attached index, a
// journal allows 8 KiB, or 32 KiB for a vector. Grant SELECT on system_views.settings if those guardrails or max_mutation_size differ
// from Cassandra's defaults, or a committed write can block the journal.
type Statement struct {
	text string
	args []any
	err  error
}

// CQL returns a statement with one value per bind marker, in order. Keep values out of the text, because each new text is prepared.
func CQL(text string, args ...any) Statement { return Statement{text: text, args: args} }

// Queryx is the *Queryx of any version of gocqlx, or a type that embeds one.
type Queryx interface {
	Statement() string
	Values() []any
	Err() error
}

// BoundQuery returns the statement and values of a query of gocqlx v2 or v3, after BindStruct or BindMap for example. The query is
// not executed, and options such as its consistency are ignored.
func BoundQuery(q Queryx) Statement {
	if !cqldriver.HasQuery(q) {
		return Statement{err: ownership.Invalid("query", "nil", "must not be nil", "pass a query of a gocqlx session")}
	}
	err := q.Err()
	if cqldriver.Timestamp(q) != 0 {
		err = errors.Join(err, ownership.Invalid("query", "WithTimestamp", "must not set a timestamp", "remove it, because the fence orders the writes"))
	}
	return Statement{text: q.Statement(), args: q.Values(), err: err}
}

// bind checks the statement and copies its encoded values, so that retries send the same data.
func (s Statement) bind(ctx context.Context, b *binder.Binder) (binder.Bound, error) {
	if s.err != nil {
		return binder.Bound{}, cqlvalue.ProgramError(s.err)
	}
	return b.Bind(ctx, s.text, s.args)
}

// preload caches the new texts of a write concurrently.
func preload(ctx context.Context, b *binder.Binder, stmts []Statement) {
	if len(stmts) < 2 {
		return
	}
	b.Preload(ctx, func(yield func(string) bool) {
		for _, s := range stmts {
			if !yield(s.text) {
				return
			}
		}
	})
}

// resolve refuses a statement on any table but the fenced one.
func (f *Fence) resolve(s *cqlcheck.Statement) (binder.TableName, error) {
	fenced := cqlcheck.Table{Keyspace: f.cfg.Keyspace, Name: f.cfg.Table}
	if err := fenced.CheckName(s.Keyspace, s.Table); err != nil {
		return binder.TableName{}, cqlvalue.ProgramError(err)
	}
	return f.tableName(), nil
}

// checkStatement refuses a statement that could bypass or erase the fence.
func (f *Fence) checkStatement(s *cqlcheck.Statement, t *binder.Table) error {
	if err := checkFenceable("table "+f.name(), t.Table); err != nil {
		return err
	}
	rules := cqlcheck.Table{
		Keyspace: t.Keyspace, Name: t.Name, Partition: t.Partition, Clustering: t.Clustering,
		Reserved: slices.Collect(maps.Keys(fenceColumns)), Operations: f.cfg.Retention > 0,
	}
	if rules.Operations {
		rules.Reserved = append(rules.Reserved, opTokenColumn, opBatchColumn)
	}
	if _, err := rules.Check(s.Text); err != nil {
		return cqlvalue.ProgramError(err)
	}
	return nil
}

// newCall validates and encodes a write before it is queued, so that its errors cannot fail a shared batch.
func (w *Writer) newCall(ctx context.Context, id *string, stmts []Statement) (*call, error) {
	c := &call{}
	err := w.bindAll(ctx, c, stmts)
	if len(stmts) == 0 {
		err = cqlvalue.DataError(ownership.Invalid("statements", "none", "must be at least one", ""))
	}
	if id == nil {
		return c, err
	}
	op, opErr := w.f.operationRow(w.table.Load(), *id)
	if opErr != nil {
		return c, errors.Join(opErr, err)
	}
	if slices.Contains(c.Keys, op.key) {
		err = errors.Join(err, cqlvalue.DataError(ownership.Invalid("operation", fmt.Sprintf("%.60q", *id), "must not write to the row that records it", "make FenceConfig.OperationKey return keys that no data row uses")))
	}
	c.Value.op, c.ID, c.Keys = op, op.key, append(c.Keys, op.key)
	c.Rows, c.Bytes = c.Rows+1, c.Bytes+statementOverhead+len(op.key)
	return c, err
}

// bindAll adds the statements to c and enforces the size limits.
func (w *Writer) bindAll(ctx context.Context, c *call, stmts []Statement) error {
	if len(stmts) > MaxStatements {
		return cqlvalue.DataError(ownership.Invalid("number of statements", len(stmts), fmt.Sprintf("must be at most MaxStatements = %d", MaxStatements), "split the write"))
	}
	preload(ctx, w.binder, stmts)
	var errs []error
	used := rowUses{}
	for i, s := range stmts {
		if ctx.Err() != nil {
			return cqlclient.ContextError(ctx)
		}
		if err := w.f.checkSize(max(c.Bytes, len(s.text))); err != nil {
			return err
		}
		err := w.bind(ctx, c, s, used)
		if err == nil {
			continue
		}
		if err = fmt.Errorf("statement %d: %w", i+1, err); !errors.Is(err, ErrStatement) {
			return err
		}
		if errs = append(errs, err); len(errs) == maxReported {
			break
		}
	}
	return cmp.Or(errors.Join(errs...), w.f.checkSize(c.Bytes))
}

// rowUses records how the statements of one call use each row.
type rowUses map[rowUse]bool

type rowUse struct {
	row     string
	deletes bool
	insert  string // the text of an INSERT
}

// add rejects a statement that is certain to lose data, because all statements of a call share one timestamp.
func (u rowUses) add(row string, s *binder.Statement) error {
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

// bind adds a statement to c.
func (w *Writer) bind(ctx context.Context, c *call, s Statement, used rowUses) error {
	b, err := s.bind(ctx, w.binder)
	if err != nil {
		return err
	}
	if err := w.checkSameKey(b.Target); err != nil {
		return err
	}
	for i, at := range b.Key {
		value := b.Types[at].Sorted(b.Values[at].Bytes)
		if value == nil || !bytes.Equal(value, b.Types[at].Sorted(w.key[i])) {
			return cqlvalue.DataError(ownership.Invalid("partition key", b.Target.Partition[i]+" = "+formatValue(s.args[at]),
				"must be that of "+w.location, "a write is atomic within one partition only"))
		}
	}
	sent := b.Args()
	c.Rows++
	c.Bytes += statementOverhead + b.Bytes()
	if len(sent) == 0 || len(b.Text) > longText {
		c.Bytes += len(b.Text)
	}
	c.Alone = c.Alone || b.Unbatchable
	if b.Row != nil {
		key, ok := rowKey(sent, b.Row)
		if err := used.add(key, b.Statement); err != nil {
			return cqlvalue.DataError(err)
		}
		c.Keys = append(c.Keys, key)
		c.Alone = c.Alone || !ok
	}
	if b.Static {
		c.Keys = append(c.Keys, staticRow)
	}
	c.Value.bound = append(c.Value.bound, b)
	c.Value.stmts = append(c.Value.stmts, cqlclient.Statement{CQL: b.Text, Args: sent, ReturnsRows: b.Conditional})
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
