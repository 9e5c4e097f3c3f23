package cassandra

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Operation is an idempotent write: it is applied once, however often it is delivered.
type Operation struct {
	// ID is the idempotency key, such as a request id or a log offset. It must be unique within the partition.
	ID string
	// Statements are as for [Writer.Write].
	Statements []Statement
}

// Do is [Writer.Write] with deduplication: it records the operation's id atomically with the statements. If any
// owner has already recorded the id, Do changes nothing and returns Duplicate with a nil error. A stale token still
// returns Stale, and [fence.StaleError] says whether the id was recorded.
//
// Ids expire after FenceConfig.Retention. A later redelivery is applied again.
func (w *Writer) Do(ctx context.Context, op Operation) (fence.Verdict, error) {
	began := time.Now()
	v, err := writeguard.Write(ctx, writeguard.Operation{Writer: w, ID: op.ID}, func() (fence.Verdict, error) {
		return w.write(ctx, &op.ID, op.Statements)
	})
	return w.report(ctx, v, err, time.Since(began))
}

// The columns of an operation row, which hold the token and the batch id that applied it.
const (
	opTokenColumn = "op_token" // bigint
	opBatchColumn = "op_batch" // uuid
)

// AddOperationColumns returns the ALTER TABLE statement that adds the columns for [Writer.Do]. Names are as in
// [FenceConfig].
//
// Each operation id is a row of the table, with null in all data columns. Restrict the clustering key in reads to
// exclude these rows.
func AddOperationColumns(keyspace, table string) string {
	return fmt.Sprintf("ALTER TABLE %s.%s ADD IF NOT EXISTS (%s bigint, %s uuid)", cqlclient.Quote(keyspace), cqlclient.Quote(table), opTokenColumn, opBatchColumn)
}

// operationPrefix starts the default clustering key of an operation row.
const operationPrefix = "op/"

// minRetention leaves time to resolve an unknown outcome from the operation rows.
const minRetention = time.Minute

// operationRow identifies the row that records an operation id.
type operationRow struct {
	row []cqlclient.Raw // the clustering key
	key string          // the clustering key, encoded by rowKey
}

// operationState holds the columns of an operation row; nil is null.
type operationState struct {
	token *int64
	batch *cqlclient.UUID
}

// operationStates is indexed by operationRow.key.
type operationStates map[string]operationState

var errOperationRowTaken = errors.New("a data row has the key of this operation id; make FenceConfig.OperationKey return keys that no data row uses")

// operationRow returns the row that records an id.
func (f *Fence) operationRow(t *fencedTable, id string) (*operationRow, error) {
	switch {
	case f.cfg.Retention == 0:
		return nil, ownership.Invalid("FenceConfig.Retention", 0, "must be set to use operation ids", "set it, and run the statement of AddOperationColumns")
	case id == "":
		return nil, cqlvalue.DataError(ownership.Invalid("operation id", "empty", "must not be empty", "use Write for a write without an id"))
	}
	values, err := f.operationKey(id)
	if err != nil {
		return nil, err
	}
	refuse := func(got any, rule string) error {
		return cqlvalue.DataError(ownership.Invalid(fmt.Sprintf("OperationKey(%.60q)", id), got, rule, "correct FenceConfig.OperationKey"))
	}
	columns := t.Clustering
	if len(values) != len(columns) {
		return nil, refuse(fmt.Sprintf("%v", values), fmt.Sprintf("must have %s: %s", binder.Plural(len(columns), "value"), strings.Join(columns, ", ")))
	}
	r := &operationRow{}
	var size int
	var args []any
	var positions []int
	for i, v := range values {
		b, err := cqlvalue.Encode(t.Types[columns[i]], v)
		switch {
		case err != nil:
			return nil, refuse(fmt.Sprintf("%v", values), fmt.Sprintf("must have the type %s for %s: %v", t.Types[columns[i]].Type(), columns[i], err))
		case b == nil:
			return nil, refuse(fmt.Sprintf("%v", values), columns[i]+" must not be null")
		}
		m := cqlclient.Raw(b)
		size += len(b)
		r.row, args, positions = append(r.row, m), append(args, m), append(positions, i)
	}
	r.key, _ = rowKey(args, positions)
	return r, binder.CheckClusteringSize(size)
}

// operationKey calls the user's function and converts a panic to an error.
func (f *Fence) operationKey(id string) (values []any, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = &cqlclient.InvalidError{Err: fmt.Errorf("FenceConfig.OperationKey(%.60q) panicked: %v", id, p)}
		}
	}()
	return f.cfg.OperationKey(id), nil
}

// checkOperationSchema checks that the table can record operation ids, and sets the default OperationKey.
func (f *Fence) checkOperationSchema(t sysschema.Table) error {
	if f.cfg.Retention == 0 {
		return nil
	}
	errs := missingColumns(f.name(), t, operationColumns, "AddOperationColumns")
	for _, c := range t.Clustering {
		if cql := t.Columns[c].Type; strings.Contains(cql, "tuple<") {
			errs = append(errs, ownership.Invalid("column "+c+" of table "+f.name(), cql, "must not be a tuple, which gocql cannot bind to one marker", "leave Retention 0, or copy the data to a table with another clustering key"))
		}
	}
	if f.cfg.OperationKey == nil {
		if len(t.Clustering) != 1 || t.Columns[t.Clustering[0]].Type != "text" {
			errs = append(errs, ownership.Invalid("OperationKey", "nil", "must be set, because the clustering key is not one text column", "return one value for each clustering column"))
		}
		f.cfg.OperationKey = func(id string) []any { return []any{operationPrefix + id} }
	}
	return errors.Join(errs...)
}

// checkOperationKey samples OperationKey to catch a function that is not deterministic and one-to-one.
func (f *Fence) checkOperationKey() error {
	if f.cfg.Retention == 0 {
		return nil
	}
	var keys []string
	for _, id := range []string{"a", "b", "a"} {
		r, err := f.operationRow(f.table.Load(), id)
		if err != nil {
			return err
		}
		keys = append(keys, r.key)
	}
	if keys[0] == keys[1] || keys[0] != keys[2] {
		return ownership.Invalid("OperationKey", "not one to one", "must be deterministic and return a different key for each id", "operations that share a key are treated as duplicates")
	}
	return nil
}

func operationRows(calls []*call) []*operationRow {
	var list []*operationRow
	for _, c := range calls {
		if c.Value.op != nil {
			list = append(list, c.Value.op)
		}
	}
	return list
}

func (s *lwtPartition) readOperations(ctx context.Context, rows []*operationRow) (operationStates, error) {
	found := operationStates{}
	err := cqlclient.InChunks(rows, func(chunk []*operationRow) error {
		read, err := s.read(ctx, s.f.client.Serial(), s.table.Load().selectOperations(s.key, chunk))
		for _, r := range read {
			found.add(r)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}

func (t *fencedTable) selectOperations(key cqlclient.Values, rows []*operationRow) cqlclient.Statement {
	var names, where []string
	var st cqlclient.Statement
	for _, c := range t.Clustering {
		names = append(names, cqlclient.Quote(c))
	}
	for i, k := range t.Partition {
		where = append(where, cqlclient.Quote(k)+"=?")
		st.Args = append(st.Args, key[keyParam(i)])
	}
	var list []string
	for _, r := range rows {
		list = append(list, "("+strings.TrimSuffix(strings.Repeat("?,", len(r.row)), ",")+")")
		for _, v := range r.row {
			st.Args = append(st.Args, v)
		}
	}
	columns := strings.Join(names, ",")
	st.CQL = fmt.Sprintf("SELECT %s,%s,%s FROM %s WHERE %s AND (%s) IN (%s)", columns, opTokenColumn, opBatchColumn,
		t.Quoted(), strings.Join(where, " AND "), columns, strings.Join(list, ","))
	return st
}

// add stores a row, unless it is the static row.
func (r operationStates) add(row fenceRow) {
	var args []any
	var positions []int
	for i, v := range row.row {
		if v == nil {
			return
		}
		args, positions = append(args, v), append(positions, i)
	}
	key, _ := rowKey(args, positions)
	r[key] = row.operationState
}

// of returns the stored state of a call's operation.
func (r operationStates) of(c *call) (operationState, bool) {
	if c.Value.op == nil {
		return operationState{}, false
	}
	row, ok := r[c.Value.op.key]
	return row, ok
}
