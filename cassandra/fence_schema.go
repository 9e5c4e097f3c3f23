package cassandra

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/ownership"
)

// The static columns of a fenced table.
const (
	FenceColumn      = "fence"       // bigint: the highest token
	FenceSeqColumn   = "fence_seq"   // bigint: the sequence number of the last batch
	FenceBatchColumn = "fence_batch" // uuid: the id of the last batch
)

// AddColumns returns the ALTER TABLE statement that adds the fence columns. They are static, so the table needs a
// clustering column. Names are as in [FenceConfig]. On a live table, first replace SELECT * in all readers; see the
// package documentation.
//
// The statement is idempotent. On Cassandra 4.0, remove IF NOT EXISTS from it and from that of
// [AddOperationColumns].
func AddColumns(keyspace, table string) string {
	return fmt.Sprintf("ALTER TABLE %s.%s ADD IF NOT EXISTS (%s bigint STATIC, %s bigint STATIC, %s uuid STATIC)",
		cqlclient.Quote(keyspace), cqlclient.Quote(table), FenceColumn, FenceSeqColumn, FenceBatchColumn)
}

var fenceColumns = map[string]sysschema.Column{
	FenceColumn: {Kind: "static", Type: "bigint"}, FenceSeqColumn: {Kind: "static", Type: "bigint"}, FenceBatchColumn: {Kind: "static", Type: "uuid"},
}

var operationColumns = map[string]sysschema.Column{OpTokenColumn: {Kind: "regular", Type: "bigint"}, OpBatchColumn: {Kind: "regular", Type: "uuid"}}

// loadSchema reads and validates the table's schema.
func (f *Fence) loadSchema(ctx context.Context) error {
	a := f.admin()
	name := "table " + f.name()
	t, found, err := a.ReadTable(ctx, f.cfg.Keyspace, f.cfg.Table, sysschema.Version{})
	if err != nil {
		return err
	}
	if !found {
		if k, err := a.ReadKeyspace(ctx, f.cfg.Keyspace); err != nil {
			return err
		} else if !k.Found {
			return ownership.Invalid("keyspace "+f.cfg.Keyspace, "missing", "must exist", "create it, or correct FenceConfig.Keyspace")
		}
		return ownership.Invalid(name, "missing", "must exist", "create it, with the columns that AddColumns names")
	}
	if err := checkFenceable(name, t); err != nil {
		return err
	}
	errs := missingColumns(f.name(), t, fenceColumns, "AddColumns")
	errs = append(errs, f.checkOperationSchema(t))
	var r Report
	f.policy = a.Policy(ctx)
	a.checkPolicy(&r, f.policy)
	if err := errors.Join(append(errs, r.Err())...); err != nil {
		return err
	}
	f.columns = t.Columns
	f.table = cqlcheck.Table{
		Keyspace: f.cfg.Keyspace, Name: f.cfg.Table, Partition: t.Partition, Clustering: t.Clustering,
		Reserved: slices.Collect(maps.Keys(fenceColumns)), Operations: f.cfg.Retention > 0,
	}
	if f.table.Operations {
		f.table.Reserved = append(f.table.Reserved, OpTokenColumn, OpBatchColumn)
	}
	if f.cfg.MaxWriteBytes == 0 {
		f.cfg.MaxWriteBytes = a.MaxWriteBytes(ctx)
	}
	f.stmts = newFenceStatements(cqlclient.Quote(f.cfg.Keyspace)+"."+cqlclient.Quote(f.cfg.Table), f.table.Partition, t.Clustering)
	if f.keyTypes, err = f.markerTypes(ctx, f.stmts.readFence.CQL); err != nil || f.cfg.Retention == 0 {
		return err
	}
	types, err := f.markerTypes(ctx, f.stmts.recordOperation.CQL)
	if err != nil {
		return err
	}
	f.clusteringTypes = types[len(f.table.Partition):][:len(t.Clustering)]
	return f.checkOperationKey()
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

// markerTypes returns the types of a statement's bind markers.
func (f *Fence) markerTypes(ctx context.Context, cql string) (types []cqlclient.Type, err error) {
	err = cqlclient.Retry(ctx, f.cfg.RequestTimeout, func(ctx context.Context) error {
		args, err := f.client.Prepare(ctx, cqlclient.Route{Keyspace: f.cfg.Keyspace}, cql) // also starts the replica lookup
		for _, c := range args {
			types = append(types, c.TypeInfo)
		}
		return err
	})
	return types, f.explain(ctx, err)
}
