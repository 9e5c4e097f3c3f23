package sysschema

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/scylladb/gocqlx/v2/qb"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// Keyspace is a row of system_schema.keyspaces.
type Keyspace struct {
	Found       bool
	Durable     bool
	Replication map[string]string
}

// Table is a row of system_schema.tables, and its columns.
type Table struct {
	ID                           cqlclient.UUID // changes when the table is recreated
	DefaultTTL, GCGrace          int
	SpeculativeRetry, ReadRepair string
	Caching, Compaction          map[string]string
	Columns                      map[string]Column
	Partition, Clustering        []string // in order
}

type Column struct{ Kind, Type string }

type keyspaceRow struct {
	durable     *bool
	replication map[string]string
}

func (r *keyspaceRow) destinations() map[string]any {
	return map[string]any{"durable_writes": &r.durable, "replication": &r.replication}
}

func (a Reader) ReadKeyspace(ctx context.Context, name string) (Keyspace, error) {
	res, err := Read(ctx, a, a.Node, cqlclient.One, (*keyspaceRow).destinations,
		cqlclient.Build(qb.Select("system_schema.keyspaces").Columns("durable_writes", "replication").Where(qb.Eq("keyspace_name"))).
			Bind(cqlclient.Values{"keyspace_name": name}))
	if err != nil || len(res.Rows) == 0 {
		return Keyspace{}, err
	}
	return Keyspace{Found: true, Durable: cqlclient.OrZero(res.Rows[0].durable), Replication: res.Rows[0].replication}, nil
}

// ReadKeyspaceNames lists all keyspaces.
func (a Reader) ReadKeyspaceNames(ctx context.Context) ([]string, error) {
	res, err := Read(ctx, a, a.Node, cqlclient.One, column[string]("keyspace_name"), cqlclient.Statement{CQL: "SELECT keyspace_name FROM system_schema.keyspaces"})
	return res.Rows, err
}

// ReadTableNames lists the tables of a keyspace.
func (a Reader) ReadTableNames(ctx context.Context, keyspace string) ([]string, error) {
	res, err := Read(ctx, a, a.Node, cqlclient.One, column[string]("table_name"), cqlclient.Statement{
		CQL:  "SELECT table_name FROM system_schema.tables WHERE keyspace_name = ?",
		Args: []any{keyspace},
	})
	return res.Rows, err
}

// DescribeKeyspace returns the CREATE statement of a keyspace. Unlike system_schema, it shows only changes that the node has applied.
func (a Reader) DescribeKeyspace(ctx context.Context, name string) (string, error) {
	res, err := Read(ctx, a, a.Node, cqlclient.One, column[string]("create_statement"), cqlclient.Statement{CQL: "DESCRIBE ONLY KEYSPACE " + cqlclient.Quote(name)})
	return strings.Join(res.Rows, ""), err
}

type tableRow struct {
	id                  cqlclient.UUID
	ttl, gcGrace        *int
	speculative, repair *string
	caching, compaction map[string]string
}

func (r *tableRow) destinations() map[string]any {
	return map[string]any{"id": &r.id, "default_time_to_live": &r.ttl, "gc_grace_seconds": &r.gcGrace, "speculative_retry": &r.speculative,
		"read_repair": &r.repair, "caching": &r.caching, "compaction": &r.compaction}
}

type columnRow struct {
	name, kind, cql *string
	position        *int
}

func (r *columnRow) destinations() map[string]any {
	return map[string]any{"column_name": &r.name, "kind": &r.kind, "type": &r.cql, "position": &r.position}
}

// ReadTable reads a table's options and columns. It avoids gocql's metadata, which can be stale and ignores
// contexts.
func (a Reader) ReadTable(ctx context.Context, keyspace, name string, oldest Version) (t Table, found bool, err error) {
	key := []qb.Cmp{qb.Eq("keyspace_name"), qb.Eq("table_name")}
	v := cqlclient.Values{"keyspace_name": keyspace, "table_name": name}
	columns := []string{"id", "default_time_to_live", "gc_grace_seconds", "speculative_retry", "caching", "compaction"}
	if oldest.AtLeast(4, 0) {
		columns = append(columns, "read_repair")
	}
	res, err := Read(ctx, a, a.Node, cqlclient.One, (*tableRow).destinations,
		cqlclient.Build(qb.Select("system_schema.tables").Columns(columns...).Where(key...)).Bind(v))
	if err != nil || len(res.Rows) == 0 {
		return t, false, err
	}
	r := res.Rows[0]
	t = Table{
		ID:         r.id,
		DefaultTTL: cqlclient.OrZero(r.ttl), GCGrace: cqlclient.OrZero(r.gcGrace), SpeculativeRetry: cqlclient.OrZero(r.speculative), ReadRepair: cqlclient.OrZero(r.repair),
		Caching: r.caching, Compaction: r.compaction, Columns: map[string]Column{},
	}
	cols, err := Read(ctx, a, a.Node, cqlclient.One, (*columnRow).destinations,
		cqlclient.Build(qb.Select("system_schema.columns").Columns("column_name", "kind", "type", "position").Where(key...)).Bind(v))
	if err != nil || len(cols.Rows) == 0 { // A node can list a new table before its columns.
		return Table{}, false, err
	}
	keys := map[string][]string{"partition_key": make([]string, len(cols.Rows)), "clustering": make([]string, len(cols.Rows))}
	for _, c := range cols.Rows {
		t.Columns[cqlclient.OrZero(c.name)] = Column{Kind: cqlclient.OrZero(c.kind), Type: cqlclient.OrZero(c.cql)}
		if list := keys[cqlclient.OrZero(c.kind)]; list != nil {
			list[cqlclient.OrZero(c.position)] = cqlclient.OrZero(c.name)
		}
	}
	t.Partition, t.Clustering = trimEmpty(keys["partition_key"]), trimEmpty(keys["clustering"])
	return t, true, nil
}

// ReadDroppedColumns returns the names of the columns that were dropped from a table.
func (a Reader) ReadDroppedColumns(ctx context.Context, keyspace, table string) ([]string, error) {
	res, err := Read(ctx, a, a.Node, cqlclient.One, column[string]("column_name"), cqlclient.Statement{
		CQL:  "SELECT column_name FROM system_schema.dropped_columns WHERE keyspace_name = ? AND table_name = ?",
		Args: []any{keyspace, table},
	})
	return res.Rows, err
}

// SchemaVersion makes one attempt to read the schema version of a route's coordinator. It also returns that node's id. A node
// reports a new version only after its statements use the new schema.
func (a Reader) SchemaVersion(ctx context.Context, r cqlclient.Route) (version cqlclient.UUID, host string, err error) {
	r.Local = true
	res, err := cqlclient.Read(ctx, a.Client, r, cqlclient.One, column[cqlclient.UUID]("schema_version"),
		cqlclient.Statement{CQL: "SELECT schema_version FROM system.local WHERE key = 'local'"})
	if err != nil {
		return version, "", err
	}
	if len(res.Rows) == 0 {
		return version, "", errors.New("system.local is empty")
	}
	return res.Rows[0], res.Host, nil
}

// TableID makes one attempt to read the id that a node has for a table. It is zero if the node lacks the table.
func (a Reader) TableID(ctx context.Context, r cqlclient.Route, keyspace, table string) (id cqlclient.UUID, err error) {
	res, err := cqlclient.Read(ctx, a.Client, r, cqlclient.One, column[cqlclient.UUID]("id"), cqlclient.Statement{
		CQL:  "SELECT id FROM system_schema.tables WHERE keyspace_name = ? AND table_name = ?",
		Args: []any{keyspace, table},
	})
	if err != nil || len(res.Rows) == 0 {
		return id, err
	}
	return res.Rows[0], nil
}

// trimEmpty cuts list at its first empty string.
func trimEmpty(list []string) []string {
	for i, s := range list {
		if s == "" {
			return list[:i]
		}
	}
	return list
}

// Replicas returns the number of full replicas per data centre. SimpleStrategy uses the empty name.
func Replicas(k Keyspace) (byDC map[string]int, known bool) {
	byDC = map[string]int{}
	class := k.Replication["class"]
	count := func(s string) int { // "3", or "3/1" with one transient replica
		full, transient, _ := strings.Cut(s, "/")
		n, _ := strconv.Atoi(full)
		t, _ := strconv.Atoi(transient)
		return n - t
	}
	switch class[strings.LastIndexByte(class, '.')+1:] {
	case "SimpleStrategy":
		byDC[""] = count(k.Replication["replication_factor"])
	case "NetworkTopologyStrategy":
		for dc, n := range k.Replication {
			if dc != "class" {
				byDC[dc] = count(n)
			}
		}
	default:
		return byDC, false
	}
	return byDC, true
}
