package cassandra

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
)

// AddColumns returns the ALTER TABLE statement that adds the fence columns. They are static, so the table needs a
// clustering column. Names are as in [FenceConfig]. On a live table, first replace SELECT * in all readers; see the
// package documentation.
//
// The statement is idempotent. Cassandra 4.0 lacks its IF NOT EXISTS, which [Client.ChangeSchema] emulates there. Remove those
// words for any other tool, also from the statement of [AddOperationColumns].
func AddColumns(keyspace, table string) string {
	return fmt.Sprintf("ALTER TABLE %s.%s ADD IF NOT EXISTS (%s bigint STATIC, %s bigint STATIC, %s uuid STATIC)",
		cqlclient.Quote(keyspace), cqlclient.Quote(table), cqlname.FenceColumn, cqlname.FenceSeqColumn, cqlname.FenceBatchColumn)
}

var fenceColumns = map[string]sysschema.Column{
	cqlname.FenceColumn: {Kind: "static", Type: "bigint"}, cqlname.FenceSeqColumn: {Kind: "static", Type: "bigint"}, cqlname.FenceBatchColumn: {Kind: "static", Type: "uuid"},
}

var operationColumns = map[string]sysschema.Column{opTokenColumn: {Kind: "regular", Type: "bigint"}, opBatchColumn: {Kind: "regular", Type: "uuid"}}

// readCluster reads the snapshot for a start, which has the fence's table and the named tables of its keyspace. It also reads
// the default of MaxWriteBytes.
func (f *Fence) readCluster(ctx context.Context, otherTables ...string) (s clusterInfo, err error) {
	a := f.admin()
	readSnapshot := func(ctx context.Context) (err error) {
		s, err = a.readCluster(ctx, append(otherTables, f.cfg.Table)...)
		return err
	}
	readLimit := func(ctx context.Context) error {
		if f.cfg.MaxWriteBytes == 0 {
			f.cfg.MaxWriteBytes = a.MaxWriteBytes(ctx)
		}
		return nil
	}
	err = sysschema.Together(ctx, readSnapshot, readLimit)
	return s, err
}

// checkSchema validates the table's schema and the session.
func (f *Fence) checkSchema(ctx context.Context, s clusterInfo) error {
	a := f.admin()
	t, found := s.tables[f.cfg.Table]
	if !found {
		return a.explainMissingTable(ctx, f.cfg.Keyspace, f.cfg.Table, "create it, with the columns that AddColumns names")
	}
	var r Report
	a.checkDataCenter(&r)
	return errors.Join(f.checkTable(t), r.Err())
}

// loadSchema loads the definition of a table that has passed checkSchema, and waits until the table may be used. It runs the
// other steps meanwhile.
func (f *Fence) loadSchema(ctx context.Context, s clusterInfo, others ...sysschema.Step) error {
	a := f.admin()
	f.statements = binder.NewCache(binder.Config{Reader: a.Reader, Policy: f.policy, Resolve: f.resolve, Check: f.checkStatement})
	steps := []sysschema.Step{
		func(ctx context.Context) error { return retryWhile(ctx, isSchemaLag, f.loadDefinition) },
		func(ctx context.Context) error { return a.awaitFound(ctx, f.tableName(), s.tables[f.cfg.Table].ID) },
	}
	if err := sysschema.Together(ctx, append(steps, others...)...); err != nil {
		return err
	}
	return f.checkOperationKey()
}

// loadDefinition stores the table's definition as the coordinator's statements know it. That can be older than the
// definition in system_schema.
func (f *Fence) loadDefinition(ctx context.Context) error {
	route := cqlclient.Route{Keyspace: f.cfg.Keyspace} // the keyspace starts the replica lookup
	definition, _, err := f.statements.Binder(route, cqlclient.Retry).Table(ctx, f.tableName())
	if err != nil {
		return err
	}
	if f.checkTable(definition.Table) != nil {
		return binder.Explain(fmt.Errorf("%w: the fence columns of table %s", cqlclient.ErrUnknownName, f.name()))
	}
	f.table.Store(newFencedTable(definition))
	return nil
}

// fencedTable is what a fence derives from its table's primary key and operation columns.
type fencedTable struct {
	*binder.Table
	probe               probe
	stmts               fenceStatements
	advanceWithoutProbe cqlclient.Template
}

func newFencedTable(t *binder.Table) *fencedTable {
	p := probeOf(t)
	return &fencedTable{
		Table:               t,
		probe:               p,
		stmts:               newFenceStatements(t.Quoted(), t.Partition, t.Clustering, p),
		advanceWithoutProbe: newFenceStatements(t.Quoted(), t.Partition, t.Clustering, nil).advance,
	}
}

// followTable returns the fencedTable for a definition. The primary key changes when a key column is renamed or the table is
// recreated.
func (f *Fence) followTable(t *binder.Table) (*fencedTable, error) {
	known := f.table.Load()
	if known.ID == t.ID && known.SameKey(t) && known.Columns[opBatchColumn] == t.Columns[opBatchColumn] && known.ReadRepair == t.ReadRepair {
		return known, nil
	}
	if err := f.checkTable(t.Table); err != nil {
		return nil, ownership.Recoverable(err) // The table was usable before, so it may be in the middle of a migration.
	}
	changed := newFencedTable(t)
	f.table.Store(changed)
	return changed, nil
}

func (f *Fence) tableName() binder.TableName {
	return binder.TableName{Keyspace: f.cfg.Keyspace, Name: f.cfg.Table}
}

func (f *Fence) checkTable(t sysschema.Table) error {
	if err := checkFenceable("table "+f.name(), t); err != nil {
		return err
	}
	errs := missingColumns(f.name(), t, fenceColumns, "AddColumns")
	return errors.Join(append(errs, f.checkOperationSchema(t))...)
}

// checkFenceable rejects tables that no ALTER TABLE can prepare for a fence.
func checkFenceable(name string, t sysschema.Table) error {
	if len(t.Clustering) == 0 {
		return ownership.Invalid(name, "without a clustering column", "must have one, because the fence columns are static", "use cassandra.Journal, which fences the table as it is")
	}
	for column, c := range t.Columns {
		switch {
		case c.Type == "counter":
			return ownership.Invalid(name, "a counter table", "must support conditional writes", "copy the data to a new table with bigint columns")
		case c.Kind == "partition_key" && strings.HasPrefix(c.Type, "frozen<tuple<") && strings.Contains(c.Type, ","):
			return ownership.Invalid("partition key column "+column+" of "+name, c.Type, "must not be a tuple, which gocql cannot bind to one marker", "copy the data to a new table with a composite partition key")
		}
	}
	return nil
}

// missingColumns returns an error for each required column that is absent or has the wrong type.
func missingColumns(table string, t sysschema.Table, must map[string]sysschema.Column, statement string) (errs []error) {
	for _, c := range slices.Sorted(maps.Keys(must)) {
		want, got := must[c], t.Columns[c]
		wanted := strings.TrimPrefix(want.Kind+" "+want.Type, "regular ")
		switch {
		case got == sysschema.Column{}:
			errs = append(errs, ownership.Invalid("table "+table, "without a column "+c, "must have it, "+wanted, "run the statement of "+statement))
		case got != want:
			errs = append(errs, ownership.Invalid("column "+c+" of table "+table, got.Kind+" "+got.Type, "must be "+wanted, "the fence reserves this name, so copy the data to a table that does not use it"))
		}
	}
	return errs
}
