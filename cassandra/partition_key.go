package cassandra

import (
	"bytes"
	"cmp"
	"context"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
)

// partitionKey returns the encoded partition key. Values that name the same partition give the same bytes, whatever
// their Go types. Invalid values return [ErrStatement]. It sends no request, so it uses the column types that the
// fence saw last. [Fence.TakeOver] reads them again.
func (f *Fence) partitionKey(key ...any) ([]byte, error) {
	t := f.table.Load()
	parts, err := t.EncodeKey(key)
	for i := range parts {
		parts[i] = cqlvalue.TypeOf(t.Types[t.Partition[i]]).Sorted(parts[i])
	}
	return cqlclient.RoutingKey(parts), err
}

// currentTable reads the schema version. The table of a journal's log never changes, so that needs no request and returns no schema.
func (f *Fence) currentTable(ctx context.Context, b *binder.Binder) (*fencedTable, verifiedSchema, error) {
	if f.journal != nil {
		return f.table.Load(), verifiedSchema{}, nil
	}
	began := f.clock.Now()
	definition, schema, err := b.Table(ctx, f.tableName())
	if err != nil {
		return nil, verifiedSchema{}, err
	}
	schema.Confirm(began)
	table, err := f.followTable(definition)
	return table, verifiedSchema{schema, began}, err
}

// locate encodes the writer's partition key under the current schema, which it returns.
func (w *Writer) locate(ctx context.Context, key []any) (verifiedSchema, error) {
	if err := cmp.Or(cqlclient.ContextError(ctx), w.enforceHeld()); err != nil {
		return verifiedSchema{}, err
	}
	f := w.f
	guess, _ := f.partitionKey(key...) // it only selects the node to ask
	w.route = cqlclient.Route{Keyspace: f.cfg.Keyspace, Key: guess}
	w.binder = f.statements.Binder(w.route, w.retry)
	table, schema, err := f.currentTable(ctx, w.binder)
	if err != nil {
		return schema, err
	}
	w.table.Store(table)
	w.key, err = table.EncodeKey(key)
	if err != nil {
		return schema, err
	}
	w.route.Key = cqlclient.RoutingKey(w.key)
	values := cqlclient.Values{}
	for i, part := range w.key {
		values[keyParam(i)] = part
	}
	w.route.Probe = &cqlclient.LocalProbe
	if table.probe == nil || f.journal != nil { // In other tables, this read could pass many expired operation ids.
		w.route.Probe = new(table.stmts.selectFence.Bind(values))
	}
	if !bytes.Equal(w.route.Key, guess) {
		w.binder = w.binder.Next(f.statements, w.route)
	}
	w.partition = &lwtPartition{f: f, table: &w.table, key: values, route: w.route}
	return schema, nil
}
