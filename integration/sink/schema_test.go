//go:build linux

package sink_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sink"
)

// row is the value of a record. gocql encodes its strings for text and integer columns alike.
type row struct {
	Cells   map[string]string
	Address map[string]any
	Changes int  // the number of schema changes before it
	Bad     bool // an index cannot take it
}

func rowOf(r *kgo.Record) (decoded row) {
	_ = json.Unmarshal(r.Value, &decoded) // the test wrote it
	return decoded
}

func (r row) insert(table string) (cql string, args []any) {
	columns := slices.Sorted(maps.Keys(r.Cells))
	for _, column := range columns {
		args = append(args, r.Cells[column])
	}
	cql = fmt.Sprintf("INSERT INTO %s (%s, address) VALUES (%s?)", table, strings.Join(columns, ", "), strings.Repeat("?, ", len(columns)))
	return cql, append(args, r.Address)
}

// migrations changes the schema of two tables alike, and produces records that use the changes.
type migrations struct {
	*bed
	t        *testing.T
	rng      *rand.Rand
	producer *kgo.Client

	changes         int
	keyType, nType  string
	fields, columns []string // those that were added
	index           string   // the class of the index on note, or ""

	creating sync.RWMutex // keeps the plain consumer out, because nodes discard writes while they open a table

	sent, bad          int64
	consumed, rejected atomic.Int64
}

// Two sinks and a plain gocql consumer write the same records while the schema changes.
func TestSchemaChangesBesidePlainConsumer(t *testing.T) {
	cluster.FullOnly(t)
	for _, name := range []string{"journal", "keyed"} {
		t.Run(name, func(t *testing.T) {
			seed := testutil.Seed(t, rand.Uint64())
			m := &migrations{bed: newBed(t, unfenced), t: t, rng: rand.New(rand.NewPCG(seed, 0)), keyType: "int", nType: "int"}
			var err error
			m.producer, err = kgo.NewClient(append(m.spec.brokers(nil), kgo.DefaultProduceTopic(m.spec.topic()))...)
			testutil.Must(t, err)
			defer m.producer.Close()
			cfg := m.deploy(name == "journal")

			var running sync.WaitGroup
			defer running.Wait()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			running.Go(func() { m.consumePlain(ctx) })
			for _, owner := range []string{"a", "b"} {
				running.Go(func() { m.runSink(ctx, cfg, owner) })
			}
			m.produce(true)
			m.compare()
			steps := []func(){m.addField, m.changeColumns, m.changeIndex, m.recreate}
			for range testutil.Sized(1, 8) {
				for _, i := range m.rng.Perm(len(steps)) {
					steps[i]()
					m.produce(true)
					m.compare()
				}
			}
			testutil.Figure(t, "%d schema changes, %d records, %d bad ones rejected, equal rows and lag 0", m.changes, m.sent, m.bad)
		})
	}
}

func (m *migrations) deploy(journal bool) sink.Config {
	keyspace := m.spec.Keyspace
	m.exec("CREATE TYPE ks.address (city text)")
	m.createTables()
	cfg := sink.Config{Kafka: m.spec.Kafka, Client: m.spec.brokers(nil)}
	cfg.Kafka.Timing = ownership.Timing{}
	if journal {
		m.exec(cassandra.CreateJournalTable(keyspace))
		cfg.Journal = cassandra.JournalConfig{Keyspace: keyspace, AllowSingleReplica: cluster.OnOneNode(), Tables: []string{"fenced"}}
	} else {
		m.exec(sink.CreateOffsetTable(keyspace))
		cfg.Table = cassandra.FenceConfig{Keyspace: keyspace, Table: "fenced"}
		cfg.Key = func(r *kgo.Record) []any { return []any{string(r.Key)} }
	}
	var seen sync.Map
	cfg.Reject = func(r *kgo.Record, err error) ([]cassandra.Statement, error) {
		if !rowOf(r).Bad {
			m.t.Errorf("a good record was rejected: %v", err)
		}
		if _, again := seen.LoadOrStore(fmt.Sprint(r.Partition, r.Offset), true); !again {
			m.rejected.Add(1)
		}
		return nil, nil
	}
	return cfg
}

func (m *migrations) OnTrouble(e ownership.TroubleEvent) { m.t.Logf("%s: %.300v", e.Resource, e.Err) }

func (m *migrations) runSink(ctx context.Context, cfg sink.Config, owner string) {
	db, err := m.spec.connect(ctx, nil)
	if err == nil {
		defer db.Close()
		cfg.Session = db
		cfg.Kafka.Owner = owner
		cfg.Kafka.Hooks = ownership.Hooks{m}
		err = sink.Run(ctx, cfg, func(r *kgo.Record) ([]cassandra.Statement, error) {
			cql, args := rowOf(r).insert("fenced")
			return []cassandra.Statement{cassandra.CQL(cql, args...)}, nil
		})
	}
	if err != nil {
		m.t.Error(err)
	}
}

// consumePlain retries each record until the server takes it or an index refuses it. Its text changes with the schema,
// because gocql would keep a value's old type.
func (m *migrations) consumePlain(ctx context.Context) {
	cl, err := kgo.NewClient(append(m.spec.brokers(nil), kgo.ConsumeTopics(m.spec.topic()))...)
	if err != nil {
		m.t.Error(err)
		return
	}
	defer cl.Close()
	for ctx.Err() == nil {
		for _, r := range cl.PollFetches(ctx).Records() {
			decoded := rowOf(r)
			cql, args := decoded.insert(m.spec.Keyspace + ".plain")
			for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
				m.creating.RLock()
				err := m.db.Query(fmt.Sprintf("%s /* %d */", cql, decoded.Changes), args...).WithContext(ctx).Exec()
				m.creating.RUnlock()
				if err == nil || strings.HasPrefix(err.Error(), "Cannot index") {
					break
				}
			}
			m.consumed.Add(1)
		}
	}
}

// exec runs DDL. A statement with {t} runs for both tables.
func (m *migrations) exec(cql string) {
	m.t.Helper()
	cql = strings.ReplaceAll(cql, "ks.", m.spec.Keyspace+".")
	for _, text := range slices.Compact([]string{strings.ReplaceAll(cql, "{t}", "fenced"), strings.ReplaceAll(cql, "{t}", "plain")}) {
		m.t.Log(text)
		testutil.Must(m.t, m.db.Query(text).Exec())
	}
}

// execUnderLoad produces records while the DDL runs. Their rows do not depend on when they are written.
func (m *migrations) execUnderLoad(cql string) {
	records := m.records(60, false)
	var load sync.WaitGroup
	defer load.Wait()
	load.Go(func() {
		for batch := range slices.Chunk(records, 3) {
			m.send(batch)
			time.Sleep(50 * time.Millisecond) // spreads the records over the change
		}
	})
	m.exec(cql)
	m.changes++
}

func (m *migrations) createTables() {
	m.creating.Lock()
	defer m.creating.Unlock()
	m.exec("CREATE TABLE ks.{t} (k " + m.keyType + ", c int, n " + m.nType + ", note text, address frozen<address>, " +
		"fence bigint STATIC, fence_seq bigint STATIC, fence_batch uuid STATIC, source text STATIC, source_offset bigint STATIC, PRIMARY KEY (k, c))")
}

func (m *migrations) addField() {
	field := fmt.Sprint("f", m.changes)
	m.execUnderLoad("ALTER TYPE ks.address ADD " + field + " text")
	m.fields = append(m.fields, field)
}

func (m *migrations) changeColumns() {
	if len(m.columns) > 0 {
		dropped := m.columns[0]
		m.columns = nil
		m.execUnderLoad("ALTER TABLE ks.{t} DROP " + dropped)
		return
	}
	m.columns = []string{fmt.Sprint("c", m.changes)}
	m.execUnderLoad("ALTER TABLE ks.{t} ADD " + m.columns[0] + " smallint") // the first records wait for the column
}

func (m *migrations) changeIndex() {
	if m.index != "" {
		m.execUnderLoad("DROP INDEX ks.{t}_note")
		m.index = ""
		return
	}
	class := "legacy_local_table" // comes first, so that every run has records to reject
	if m.bad > 0 && m.rng.IntN(2) == 0 {
		class = "sai"
	}
	m.execUnderLoad("CREATE INDEX {t}_note ON ks.{t} (note) USING '" + class + "'")
	m.index = class
}

func (m *migrations) recreate() {
	another := func(current string) string {
		others := slices.DeleteFunc([]string{"int", "bigint", "varint", "text"}, func(t string) bool { return t == current })
		return others[m.rng.IntN(len(others))]
	}
	m.exec("DROP TABLE ks.{t}")
	m.changes++
	m.keyType = another(m.keyType)
	m.nType = another(m.nType)
	m.columns = nil
	m.index = ""
	m.produce(false) // these wait for the table
	m.createTables()
}

func (m *migrations) produce(large bool) { m.send(m.records(24, large)) }

func (m *migrations) send(records []*kgo.Record) {
	if err := m.producer.ProduceSync(m.t.Context(), records...).FirstErr(); err != nil {
		m.t.Error(err)
	}
}

// records returns records for the current schema. With large, some have values beyond the limits of indexes. Without
// authentication, the limit of an SAI does not apply.
func (m *migrations) records(n int, large bool) (records []*kgo.Record) {
	number := func(cqlType string, below int64) string {
		if cqlType != "int" && m.rng.IntN(2) == 0 {
			return fmt.Sprint(1<<40 + m.rng.Int64N(below))
		}
		return fmt.Sprint(1000 + m.rng.Int64N(below)) // as text, it has the size of an int
	}
	for i := range n {
		r := row{
			Cells:   map[string]string{"k": number(m.keyType, 6), "c": fmt.Sprint(m.sent), "n": number(m.nType, 9000), "note": "short"},
			Address: map[string]any{"city": "Bonn"},
			Changes: m.changes,
		}
		for _, field := range m.fields {
			r.Address[field] = number("int", 100)
		}
		for _, column := range m.columns {
			r.Cells[column] = number("int", 100)
		}
		if large && i%12 == 5 {
			r.Cells["note"] = strings.Repeat("x", 70_000)
			r.Bad = m.index == "legacy_local_table"
		}
		if r.Bad {
			m.bad++
		}
		m.sent++
		value, err := json.Marshal(r)
		testutil.Must(m.t, err)
		records = append(records, &kgo.Record{Key: []byte(r.Cells["k"]), Value: value})
	}
	return records
}

// compare waits for lag 0 and compares the tables.
func (m *migrations) compare() {
	testutil.Until(m.t, 3*time.Minute, "both consumers have lag 0", func() bool {
		offsets, _ := m.admin.FetchOffsets(m.t.Context(), m.spec.Kafka.Group)
		var committed int64
		for _, o := range offsets[m.spec.topic()] {
			committed += o.At
		}
		return committed == m.sent && m.consumed.Load() == m.sent
	})
	dump := func(table string) []map[string]any {
		columns := strings.Join(append([]string{"k, c, n, note, address"}, m.columns...), ", ")
		rows, err := m.db.Query("SELECT JSON " + columns + " FROM " + m.spec.Keyspace + "." + table + " WHERE c >= 0 ALLOW FILTERING").Iter().SliceMap()
		testutil.Must(m.t, err)
		return rows
	}
	if got, want := dump("fenced"), dump("plain"); len(want) == 0 || !reflect.DeepEqual(got, want) {
		m.t.Fatalf("the sink has %d rows and the plain consumer %d:\n%.150v\n%.150v", len(got), len(want), got, want)
	}
	if got := m.rejected.Load(); got != m.bad {
		m.t.Fatalf("%d records were rejected, want %d", got, m.bad)
	}
}
