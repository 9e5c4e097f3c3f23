package cassandra

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Operation is a write that takes effect once, however often it is delivered.
type Operation struct {
	// ID names the effect, for as long as it may be delivered again: the id of a
	// request, the place of a record in its log. It is unique within a partition.
	ID string
	// Statements are what it does: see [Writer.Write].
	Statements []Statement
}

// Do does what [Writer.Write] does, and records the operation's id in the same
// atomic step, if it is not recorded yet. If it is, by whatever token, the verdict
// is Duplicate, without an error, and nothing is changed. A stale token is Stale
// all the same, and [fence.StaleError] says whether the id was recorded.
//
// Ids are forgotten after FenceConfig.Retention; what is delivered later than that
// takes effect again.
func (w *Writer) Do(ctx context.Context, op Operation) (fence.Verdict, error) {
	return w.tell(w.write(ctx, &op.ID, op.Statements))
}

// Columns of the rows that record operations: the token and the batch that did it.
const (
	OpTokenColumn = "op_token" // bigint
	OpBatchColumn = "op_batch" // uuid
)

// AddOperationColumns returns the statement that adds what [Writer.Do] needs to a
// table that has the columns of [AddColumns]. Names are as in [FenceConfig].
//
// Operations are rows of that table. They show in what is read from a partition,
// with null in all other columns; restrict the clustering key to keep them out.
func AddOperationColumns(keyspace, table string) string {
	return fmt.Sprintf("ALTER TABLE %s.%s ADD IF NOT EXISTS (%s bigint, %s uuid)", quote(keyspace), quote(table), OpTokenColumn, OpBatchColumn)
}

// operationPrefix begins the clustering key of an operation's row by default.
const operationPrefix = "op/"

// minRetention leaves time to settle what is unknown by the rows of operations.
const minRetention = time.Minute

// record is the row of an operation.
type record struct {
	row []marshaled // the values of its clustering key
	key string      // the same, as in call.touches
}

// recorded is what such a row holds; nil is null.
type recorded struct {
	token *int64
	batch *gocql.UUID
}

// records are rows of operations by their keys.
type records map[string]recorded

// errNoOperation says that the row of an operation is there, and is none.
var errNoOperation = errors.New("the row that is to record the operation exists, and records none; let FenceConfig.OperationKey keep operations and data apart")

// operation returns the row that records an id.
func (f *Fence) operation(id string) (*record, error) {
	switch {
	case f.cfg.Retention == 0:
		return nil, ownership.Invalid("FenceConfig.Retention", 0, "must say how long operation ids are remembered", "set it, and run the statement of AddOperationColumns")
	case id == "":
		return nil, ownership.Invalid("operation id", "empty", "must not be empty", "write without one by Write")
	}
	values, err := f.operationKey(id)
	if err != nil {
		return nil, err
	}
	refuse := func(got any, rule string) error {
		return ownership.Invalid(fmt.Sprintf("OperationKey(%.60q)", id), got, rule, "correct FenceConfig.OperationKey")
	}
	columns := f.table.Clustering
	if len(values) != len(columns) {
		return nil, refuse(fmt.Sprintf("%v", values), fmt.Sprintf("must have %s: %s", counted(len(columns), "value"), strings.Join(columns, ", ")))
	}
	r := &record{}
	var args []any
	var places []int
	for i, v := range values {
		b, err := marshal(f.rowTypes[i], v)
		switch {
		case err != nil:
			return nil, refuse(fmt.Sprintf("%v", values), fmt.Sprintf("%s must be %s: %v", columns[i], f.rowTypes[i].Type(), err))
		case b == nil:
			return nil, refuse(fmt.Sprintf("%v", values), columns[i]+" must not be null")
		}
		m := marshaled(bytes.Clone(b))
		r.row, args, places = append(r.row, m), append(args, m), append(places, i)
	}
	r.key, _ = rowKey(args, places)
	return r, nil
}

// operationKey shields from functions that panic.
func (f *Fence) operationKey(id string) (values []any, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = &inputError{fmt.Errorf("FenceConfig.OperationKey(%.60q) panicked: %v", id, p)}
		}
	}()
	return f.cfg.OperationKey(id), nil
}

// examineOperations looks at what operations need, once the table is known.
func (f *Fence) examineOperations(t tableInfo) error {
	if f.cfg.Retention == 0 {
		return nil
	}
	faults := missingColumns(f.name(), t, operationColumns, "AddOperationColumns")
	for _, c := range t.clustering {
		if cql := t.columns[c].cql; strings.Contains(cql, "tuple<") {
			faults = append(faults, ownership.Invalid("column "+c+" of table "+f.name(), cql, "must not be a tuple, which the driver does not read back", "leave Retention 0, or copy the data to a table with another clustering key"))
		}
	}
	if f.cfg.OperationKey == nil {
		if len(t.clustering) != 1 || t.columns[t.clustering[0]].cql != "text" {
			faults = append(faults, ownership.Invalid("OperationKey", "nil", "must say which clustering key an operation id has, for it is not one column of text", "return one value for each clustering column"))
		}
		f.cfg.OperationKey = func(id string) []any { return []any{operationPrefix + id} }
	}
	return errors.Join(faults...)
}

// probeOperations tries the function that makes keys of ids.
func (f *Fence) probeOperations() error {
	if f.cfg.Retention == 0 {
		return nil
	}
	var keys []string
	for _, id := range []string{"a", "b", "a"} {
		r, err := f.operation(id)
		if err != nil {
			return err
		}
		keys = append(keys, r.key)
	}
	if keys[0] == keys[1] || keys[0] != keys[2] {
		return ownership.Invalid("OperationKey", "not one to one", "must return one key for each id, and another for another id", "two operations of one key would be taken for one")
	}
	return nil
}

// recordKeys returns the rows of the operations among calls.
func recordKeys(calls []*call) []*record {
	var list []*record
	for _, c := range calls {
		if c.op != nil {
			list = append(list, c.op)
		}
	}
	return list
}

// lookRecords reads the rows of operations, linearizably.
func (s *served) lookRecords(ctx context.Context, rows []*record) (records, error) {
	found := records{}
	err := inChunks(rows, func(chunk []*record) error {
		read, err := s.read(ctx, gocql.Consistency(s.f.serial), s.f.lookRecords(s.key, chunk))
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

// lookRecords is the statement that reads some of the rows of operations.
func (f *Fence) lookRecords(key values, rows []*record) statement {
	var names, where []string
	var st statement
	for _, c := range f.table.Clustering {
		names = append(names, quote(c))
	}
	for i, k := range f.table.Partition {
		where = append(where, quote(k)+"=?")
		st.args = append(st.args, key[keyParam(i)])
	}
	var list []string
	for _, r := range rows {
		list = append(list, "("+strings.TrimSuffix(strings.Repeat("?,", len(r.row)), ",")+")")
		for _, v := range r.row {
			st.args = append(st.args, v)
		}
	}
	columns := strings.Join(names, ",")
	st.cql = fmt.Sprintf("SELECT %s,%s,%s FROM %s WHERE %s AND (%s) IN (%s)", columns, OpTokenColumn, OpBatchColumn,
		quote(f.cfg.Keyspace)+"."+quote(f.cfg.Table), strings.Join(where, " AND "), columns, strings.Join(list, ","))
	return st
}

// fenceRow is a row of the table as far as the fence looks at it.
type fenceRow struct {
	cells
	row []marshaled // its clustering key; null in a row of static columns alone
	recorded
}

// destinations says where the columns of such a row go.
func (f *Fence) destinations(r *fenceRow) map[string]any {
	to := r.cells.destinations()
	r.row = make([]marshaled, len(f.table.Clustering))
	for i, c := range f.table.Clustering {
		to[c] = &r.row[i]
	}
	if f.cfg.Retention > 0 {
		to[OpTokenColumn], to[OpBatchColumn] = &r.recorded.token, &r.recorded.batch
	}
	return to
}

// UnmarshalCQL implements gocql.Unmarshaler.
func (m *marshaled) UnmarshalCQL(_ gocql.TypeInfo, b []byte) error {
	*m = bytes.Clone(b)
	return nil
}

// add takes a row in, if it has a clustering key.
func (r records) add(row fenceRow) {
	var args []any
	var places []int
	for i, v := range row.row {
		if v == nil {
			return
		}
		args, places = append(args, v), append(places, i)
	}
	key, _ := rowKey(args, places)
	r[key] = row.recorded
}
