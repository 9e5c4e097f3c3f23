package cassandra

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/gocql/gocql"
	"github.com/scylladb/gocqlx/v2/qb"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/internal/clock"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Columns of a fenced table, all static: the highest token that the partition
// has accepted, the number of its last write, and that write's id.
const (
	FenceColumn      = "fence"       // bigint: the highest token
	FenceSeqColumn   = "fence_seq"   // bigint: the number of the last write
	FenceBatchColumn = "fence_batch" // uuid: the id of the last write
)

// FenceConfig describes a table that is to be fenced.
type FenceConfig struct {
	// Keyspace and Table name it as the server stores them: without quotes, and in
	// lower case unless they were created in quotes.
	Keyspace, Table string
	// Serial: see [Config]. It must be the same for every process that writes to
	// the table, and need not be that of the ownership tables.
	Serial gocql.SerialConsistency
	// DataCenter: see [Config]. Like Serial it must be the same for every writer.
	DataCenter string
	// RequestTimeout bounds each request; what takes longer is read back and sent
	// again, through another node. Default 2 s.
	RequestTimeout time.Duration
	// Retention is how long the ids of operations are remembered: see [Writer.Do]. It
	// must be longer than anything is delivered again, a minute at least, and costs a
	// row for each operation until it is over. Ranges of rows cannot be deleted then, for
	// those of operations can be in them. 0: no operation ids.
	Retention time.Duration
	// OperationKey returns the values of the clustering key of the row that records
	// an operation id, in the order of its columns. It must give every id a key of its
	// own that no row of data has, and always the same. Default, where the
	// clustering key is one column of text: "op/" and the id.
	OperationKey func(id string) []any
	// Observe lets everything through, for the time in which a table is made to use
	// the fence. Tokens are installed and writes are sent as otherwise, but what the
	// fence would refuse for its token, or because the tenure is not held, takes
	// effect all the same; Hooks hear of it by a [fence.VerdictEvent] that is Observed.
	// See the package's documentation on adopting it.
	Observe bool
	// Hooks hear of every verdict: see [fence.HookVerdict].
	Hooks ownership.Hooks
	// AllowSingleReplica stops [Fence.Check] from reporting a keyspace with one replica. Use it for development only.
	AllowSingleReplica bool
	// MaxWriteBytes limits the encoded size of one call. The default is 15/16 of the server's max_mutation_size or
	// native_transport_max_frame_size, whichever is lower, or 15 MiB if the user cannot read system_views.settings.
	MaxWriteBytes int
}

// Fence guards one table of the user's: every partition keeps the highest token
// that it has accepted, and a write under a lower one changes nothing, however
// late it comes. A partition is fenced once somebody has taken it over.
//
// It needs three static columns in the table ([AddColumns]), and that nobody
// writes to fenced partitions past it: a plain write carries the client's clock
// and can hide accepted writes, and TRUNCATE or the deletion of a partition takes
// the fence down.
//
// A Fence is safe for concurrent use.
type Fence struct {
	*client
	cfg      FenceConfig
	table    cqlcheck.Table
	columns  map[string]columnInfo // as NewFence found them
	types    []gocql.TypeInfo
	texts    fenceTexts
	rowTypes []gocql.TypeInfo // of the clustering key, if operations are recorded

	clock clock.Clock

	mu     sync.Mutex
	shapes map[string]shape // by text
}

// AddColumns returns the statement that adds the fence's columns to a table. They
// are static, so the table needs a clustering column. Names are as in
// [FenceConfig].
//
// It can be run again. Cassandra 4.0 does not know its IF NOT EXISTS, nor that of
// [AddOperationColumns]: leave it out there.
func AddColumns(keyspace, table string) string {
	return fmt.Sprintf("ALTER TABLE %s.%s ADD IF NOT EXISTS (%s bigint STATIC, %s bigint STATIC, %s uuid STATIC)",
		quote(keyspace), quote(table), FenceColumn, FenceSeqColumn, FenceBatchColumn)
}

// fenceTexts are the statements on the fence's own columns.
type fenceTexts struct {
	raise, found, advance, look, record template
}

func newFenceTexts(table string, keys, clustering []string) fenceTexts {
	record := qb.Insert(table)
	for i, k := range keys {
		record.NamedColumn(quote(k), keyParam(i))
	}
	for i, k := range clustering {
		record.NamedColumn(quote(k), rowParam(i))
	}
	where := make([]qb.Cmp, len(keys))
	for i, k := range keys {
		where[i] = qb.EqNamed(quote(k), keyParam(i))
	}
	// USING TTL 0 overrides default_time_to_live, which would erase the fence.
	return fenceTexts{
		// The number of the last write survives a takeover, so that the old owner
		// can still find out what became of its last write.
		raise: built(qb.Update(table).TTL(0).Set(FenceColumn).Where(where...).If(qb.LtNamed(FenceColumn, "above"))),
		// fence < ? is false on null, so the first takeover of a partition has a form of its own.
		found: built(qb.Update(table).TTL(0).Set(FenceColumn).SetLit(FenceSeqColumn, "0").Where(where...).If(qb.EqLit(FenceColumn, "null"))),
		advance: built(qb.Update(table).TTL(0).SetNamed(FenceSeqColumn, "next").Set(FenceBatchColumn).Where(where...).
			If(qb.EqNamed(FenceColumn, "expected"), qb.EqNamed(FenceSeqColumn, "last"))),
		record: built(record.Columns(OpTokenColumn, OpBatchColumn).Unique().TTLNamed(ttlParam)),
		look:   built(qb.Select(table).Columns(FenceColumn, FenceSeqColumn, FenceBatchColumn).Where(where...).Limit(1)),
	}
}

func keyParam(i int) string { return fmt.Sprintf("key_%d", i) }
func rowParam(i int) string { return fmt.Sprintf("row_%d", i) }

// now is the time of a clock that goes on while the machine is suspended: so do
// those of the servers, which forget operations.
func (f *Fence) now() time.Time {
	if !f.clock.Valid() {
		return time.Now()
	}
	return f.clock.Now()
}

// NewFence looks at the table and returns its fence. All faults, of cfg or of the
// table, are reported at once.
//
// The fence knows the table as it is then. Where ALTER TABLE adds a static column,
// make a new one in every process before anything is written to that column: writes
// to different rows are put together, and would mix what they set there.
func NewFence(ctx context.Context, session *gocql.Session, cfg FenceConfig) (*Fence, error) {
	if ctx == nil {
		return nil, fmt.Errorf("cassandra.NewFence: %w", errNilContext)
	}
	if cfg.Serial == 0 {
		cfg.Serial = gocql.Serial
	}
	if cfg.RequestTimeout == 0 {
		cfg.RequestTimeout = 2 * time.Second
	}
	if err := cfg.validate(session); err != nil {
		return nil, fmt.Errorf("cassandra.NewFence: %w", err)
	}
	f := &Fence{client: newClient(session, cfg.Serial), cfg: cfg, clock: clock.System()}
	if err := f.examine(ctx); err != nil {
		return nil, fmt.Errorf("cassandra.NewFence: %w", err)
	}
	f.reportFindings(ctx)
	return f, nil
}

func (c FenceConfig) validate(session *gocql.Session) error {
	faults := []error{Config{Keyspace: c.Keyspace, Serial: c.Serial, DataCenter: c.DataCenter}.validateStore(session)}
	if !keyspaceName.MatchString(c.Table) {
		faults = append(faults, ownership.Invalid("Table", fmt.Sprintf("%.60q", c.Table), "must be 1 to 48 letters, digits and underscores", "name the table to fence"))
	}
	switch c.Table {
	case SessionTable, OwnershipTable, MetaTable:
		faults = append(faults, ownership.Invalid("Table", fmt.Sprintf("%q", c.Table), "must be a table of yours", "that one is kept by this package"))
	}
	if c.RequestTimeout < time.Millisecond || c.RequestTimeout > ownership.MaxTTL {
		faults = append(faults, ownership.Invalid("RequestTimeout", c.RequestTimeout, fmt.Sprintf("must be from 1ms to %v", ownership.MaxTTL), "leave it 0 for 2s"))
	}
	if c.Retention != 0 && (c.Retention < minRetention || c.Retention%time.Second != 0 || c.Retention > maxTTL*time.Second) {
		faults = append(faults, ownership.Invalid("Retention", c.Retention, fmt.Sprintf("must be whole seconds, from %v to %v", minRetention, maxTTL*time.Second), "leave it 0 to do without operation ids"))
	}
	if c.MaxWriteBytes < 0 {
		faults = append(faults, ownership.Invalid("MaxWriteBytes", c.MaxWriteBytes, "must not be negative", "leave it 0 to use the server's limit"))
	}
	if c.OperationKey != nil && c.Retention == 0 {
		faults = append(faults, ownership.Invalid("Retention", 0, "must be set where OperationKey is", "say how long operation ids are remembered"))
	}
	return errors.Join(faults...)
}

// fenceColumns are what the table must have.
var fenceColumns = map[string]columnInfo{
	FenceColumn: {"static", "bigint"}, FenceSeqColumn: {"static", "bigint"}, FenceBatchColumn: {"static", "uuid"},
}

// operationColumns are what it must have for operations.
var operationColumns = map[string]columnInfo{OpTokenColumn: {"regular", "bigint"}, OpBatchColumn: {"regular", "uuid"}}

// missingColumns names what a table lacks of the columns it must have.
func missingColumns(table string, t tableInfo, must map[string]columnInfo, statement string) (faults []error) {
	for _, c := range slices.Sorted(maps.Keys(must)) {
		want, got := must[c], t.columns[c]
		wanted := strings.TrimPrefix(want.kind+" "+want.cql, "regular ")
		switch {
		case got == columnInfo{}:
			faults = append(faults, ownership.Invalid("table "+table, "without a column "+c, "must have it, "+wanted, "run the statement of "+statement))
		case got != want:
			faults = append(faults, ownership.Invalid("column "+c+" of table "+table, got.kind+" "+got.cql, "must be "+wanted, "the fence reserves this name, so copy the data to a table that does not use it"))
		}
	}
	return faults
}

// examine reads the table's shape and refuses what cannot be fenced.
func (f *Fence) examine(ctx context.Context) error {
	a := f.admin()
	name := "table " + f.name()
	t, found, err := a.lookTable(ctx, f.cfg.Keyspace, f.cfg.Table, version{})
	if err != nil {
		return err
	}
	if !found {
		if k, err := a.lookKeyspace(ctx); err != nil {
			return err
		} else if !k.found {
			return ownership.Invalid("keyspace "+f.cfg.Keyspace, "missing", "must exist", "create it, or correct FenceConfig.Keyspace")
		}
		return ownership.Invalid(name, "missing", "must exist", "create it, with the columns that AddColumns names")
	}
	if err := checkFenceable(name, t); err != nil {
		return err
	}
	faults := missingColumns(f.name(), t, fenceColumns, "AddColumns")
	faults = append(faults, f.examineOperations(t))
	var r Report
	a.checkPolicy(&r, a.policy(ctx))
	if err := errors.Join(append(faults, r.Err())...); err != nil {
		return err
	}
	f.columns = t.columns
	f.table = cqlcheck.Table{
		Keyspace: f.cfg.Keyspace, Name: f.cfg.Table, Partition: t.partition, Clustering: t.clustering,
		Reserved: slices.Collect(maps.Keys(fenceColumns)), Operations: f.cfg.Retention > 0,
	}
	if f.table.Operations {
		f.table.Reserved = append(f.table.Reserved, OpTokenColumn, OpBatchColumn)
	}
	if f.cfg.MaxWriteBytes == 0 {
		f.cfg.MaxWriteBytes = a.maxWriteBytes(ctx)
	}
	f.texts = newFenceTexts(quote(f.cfg.Keyspace)+"."+quote(f.cfg.Table), f.table.Partition, t.clustering)
	if f.types, err = f.examineTypes(ctx, f.texts.look.cql); err != nil || f.cfg.Retention == 0 {
		return err
	}
	types, err := f.examineTypes(ctx, f.texts.record.cql)
	if err != nil {
		return err
	}
	f.rowTypes = types[len(f.table.Partition):][:len(t.clustering)]
	return f.probeOperations()
}

// examineTypes asks the server for the types of a statement's values.
func (f *Fence) examineTypes(ctx context.Context, cql string) (types []gocql.TypeInfo, err error) {
	for range tries {
		try, cancel := context.WithTimeout(ctx, f.cfg.RequestTimeout)
		var info gocql.QueryInfo
		if info, err = f.prepare(try, route{}, cql); err == nil {
			for _, c := range info.Args {
				types = append(types, c.TypeInfo)
			}
		}
		cancel()
		if err == nil || ctx.Err() != nil {
			break
		}
	}
	return types, f.explain(ctx, err)
}

func (f *Fence) name() string { return f.cfg.Keyspace + "." + f.cfg.Table }

// PartitionKey returns the partition key that the values make, as the server sees it: the
// same for all values that name one partition, whatever their types in Go. Bad ones are
// [ownership.ErrInvalid].
func (f *Fence) PartitionKey(key ...any) ([]byte, error) {
	_, r, err := f.partition(key)
	return r.key, err
}

// partition checks the values of a partition key, and returns them under the
// names of their parameters together with the route there.
func (f *Fence) partition(key []any) (values, route, error) {
	if len(key) != len(f.table.Partition) {
		return nil, route{}, &statementError{ownership.Invalid("partition key", fmt.Sprintf("%v", key),
			fmt.Sprintf("must have %s: %s", counted(len(f.table.Partition), "value"), strings.Join(f.table.Partition, ", ")), "")}
	}
	v := values{}
	var faults []error
	for i, k := range key {
		b, err := marshal(f.types[i], k)
		switch {
		case err != nil:
			faults = append(faults, ownership.Invalid(f.table.Partition[i], fmt.Sprintf("%v (%T)", k, k), "must be "+f.types[i].Type().String(), err.Error()))
		case b == nil:
			faults = append(faults, ownership.Invalid(f.table.Partition[i], "null", "must not be null, as a part of the partition key", ""))
		case len(b) == 0 && len(f.table.Partition) == 1: // the server takes an empty part, but no empty key
			faults = append(faults, ownership.Invalid(f.table.Partition[i], "empty", "must not be empty, as the whole partition key", ""))
		case len(b) > math.MaxUint16:
			faults = append(faults, ownership.Invalid(f.table.Partition[i], fmt.Sprintf("%d bytes long", len(b)), "must have at most 65535, as a part of the partition key", ""))
		case (f.types[i].Type() == gocql.TypeVarchar || f.types[i].Type() == gocql.TypeText) && !utf8.Valid(b):
			faults = append(faults, ownership.Invalid(f.table.Partition[i], fmt.Sprintf("%q", b), "must be valid UTF-8", ""))
		}
		v[keyParam(i)] = marshaled(bytes.Clone(b))
	}
	if err := errors.Join(faults...); err != nil {
		return nil, route{}, &statementError{err}
	}
	b, err := partitionKey(f.types, key)
	if len(b) > math.MaxUint16 {
		return nil, route{}, &statementError{ownership.Invalid("partition key", fmt.Sprintf("%d bytes long", len(b)), "must have at most 65535", "")}
	}
	return v, route{keyspace: f.cfg.Keyspace, key: b}, err
}

// report tells the hooks of a verdict.
func (f *Fence) report(stamp fence.Stamp, v fence.Verdict, err error) {
	ownership.Each(f.cfg.Hooks, func(h fence.HookVerdict) { h.OnVerdict(fence.VerdictEvent{Stamp: stamp, Verdict: v, Err: err}) })
}

// checkFenceable rejects tables that no ALTER TABLE can prepare for a fence.
func checkFenceable(name string, t tableInfo) error {
	if len(t.clustering) == 0 {
		return ownership.Invalid(name, "without a clustering column", "must have one, because the fence columns are static", "copy the data to a new table that has one")
	}
	for column, c := range t.columns {
		switch {
		case c.cql == "counter":
			return ownership.Invalid(name, "a counter table", "must support conditional writes", "copy the data to a new table with bigint columns")
		case c.kind == "partition_key" && strings.HasPrefix(c.cql, "frozen<tuple<") && strings.Contains(c.cql, ","):
			return ownership.Invalid("partition key column "+column+" of "+name, c.cql, "must not be a tuple, which gocql cannot bind to one marker", "copy the data to a new table with a composite partition key")
		}
	}
	return nil
}
