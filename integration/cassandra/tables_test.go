package cassandra_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// table creates a fenced table and returns its qualified name and its fence.
func (f *fenced) table(columns, key string, cfg cassandra.FenceConfig) (string, *cassandra.Fence) {
	f.Helper()
	cfg.Keyspace, cfg.Table = f.cfg.Keyspace, fresh("t")
	name := cfg.Keyspace + "." + cfg.Table
	f.exec("CREATE TABLE " + name + " (" + columns + ", fence bigint STATIC, fence_seq bigint STATIC, fence_batch uuid STATIC, PRIMARY KEY (" + key + "))")
	var err error
	if f.fence, err = cassandra.NewFence(f.Context(), f.session, cfg); err != nil {
		f.Fatal(err)
	}
	return name, f.fence
}

func TestFenceUnderDefaultTTL(t *testing.T) {
	f := newFenced(t)
	name, fe := f.table("p int, c int", "p, c", cassandra.FenceConfig{})
	f.exec("ALTER TABLE " + name + " WITH default_time_to_live = 600")
	for token := range ownership.Token(2) {
		w := f.takeOver(token+1, 1)
		f.accepted(w, cassandra.CQL("INSERT INTO "+name+" (p, c) VALUES (1, 1)"))
		var ttl [3]int
		err := w.Query(t.Context(), "SELECT TTL(fence), TTL(fence_seq), TTL(fence_batch) FROM "+name+" WHERE p = 1").Scan(&ttl[0], &ttl[1], &ttl[2])
		if err != nil || ttl != [3]int{} {
			t.Errorf("TTLs of the fence: %v, %v", ttl, err)
		}
	}
	if _, err := fe.TakeOverAs(t.Context(), stamp(1), 1); !errors.Is(err, fence.ErrStale) {
		t.Error(err)
	}
}

// The clustering columns are named like a field, a type and part of a UUID in the partition key's literals.
func TestNoAcceptedStatementChangesTheFence(t *testing.T) {
	f := newFenced(t)
	f.exec("CREATE TYPE IF NOT EXISTS " + f.cfg.Keyspace + ".point (ae79 int, text int)")
	name, _ := f.table("u frozen<point>, id uuid, t text, m frozen<map<int, boolean>>, ae79 int, text int, v text, s int STATIC", "(u, id, t, m), ae79, text", cassandra.FenceConfig{})
	const id = "5132b130-ae79-11e4-ab27-0800200c9a66"
	w := f.takeOver(7, map[string]any{"ae79": 1, "text": 2}, id, "x", map[int]bool{1: true})
	r := rand.New(rand.NewPCG(1, 2))
	pick := func(s ...string) string { return s[r.IntN(len(s))] }
	accepted := int64(0)
	for range 400 {
		key := " WHERE u = " + pick("{ae79: 1, text: 2}", `{"text":2,"ae79":1}`, "(1, 2)") + " AND id = " + id +
			" AND t = " + pick("'x'", "(text) 'x'", "$$x$$", "blobAsText(0x78)") + " AND m = {1:true}"
		where := key + pick("", "", " AND ae79 = 1", " AND AE79 >= -2147483648", " AND (ae79, text) > (0, 0)", " AND (ae79) = (1)", " AND (ae79) = ()",
			" AND ae79 = 1 AND text = 2", " AND (ae79 = 1) AND \"text\" = 1+1", " AND text = 1", " AND ae79 IN ()", " AND ae79 >= blobAsInt(0x)",
			" AND ae79 = null", " /* AND ae79 = 1 */", " -- AND ae79 = 1\n", " //\r AND ae79 = 1")
		column := pick("v", "v", "s", "s", "fence", `"fence_seq"`, "FENCE_BATCH")
		cql := pick(
			"DELETE FROM "+name+where, "/* DELETE v */DELETE/**/FROM "+name+where, "DELETE "+column+" FROM "+name+where,
			"UPDATE "+name+pick("", " USING TTL 600")+" SET "+pick("", "s = 1 --\r, ")+column+" = null"+where,
			"INSERT INTO "+name+" (u, id, t, m, "+column+") VALUES ((1, 2), "+id+", 'x', {1: true}, null) USING TTL 600",
		) + pick("", "", "", ";", " IF s != 5", " IF EXISTS")
		v, err := w.Write(t.Context(), cassandra.CQL(cql))
		if v != fence.Accepted {
			if !errors.Is(err, cassandra.ErrStatement) && !errors.Is(err, cassandra.ErrCondition) {
				t.Fatalf("%s: %v, %v", cql, v, err)
			}
			continue
		}
		accepted++
		var token, seq, ttl int64
		var batch *gocql.UUID
		err = w.Query(t.Context(), "SELECT fence, fence_seq, fence_batch, TTL(fence) FROM "+name+key).Scan(&token, &seq, &batch, &ttl)
		if err != nil || token != 7 || seq != accepted || batch == nil || ttl != 0 {
			t.Fatalf("%s left token %d, sequence %d of %d, batch %v, TTL %d: %v", cql, token, seq, accepted, batch, ttl, err)
		}
	}
	if t.Logf("%d accepted", accepted); accepted < 50 {
		t.Error("too few statements were accepted to prove anything")
	}
}

// A failed condition returns columns that gocql cannot decode.
func TestUndecodableColumnTypes(t *testing.T) {
	f := newFenced(t)
	columns := "p int, c text, op_token bigint, op_batch uuid, m map<blob, int>, l list<frozen<map<frozen<set<int>>, int>>>, pair tuple<int, text>, d duration"
	var version string
	if err := f.session.Query("SELECT release_version FROM system.local").Scan(&version); err != nil {
		t.Fatal(err)
	}
	if version >= "5" {
		columns += ", embedding vector<float, 2>"
	}
	name, _ := f.table(columns, "p, c", cassandra.FenceConfig{Retention: time.Hour})
	w := f.takeOver(1, 1)
	insert := cassandra.CQL("INSERT INTO "+name+" (p, c, m, pair, d) VALUES (?, ?, {0x01: 1}, (?, ?), 1h) IF NOT EXISTS; -- once", 1, "a", 1, "x")
	for _, want := range []fence.Verdict{fence.Accepted, fence.Duplicate, fence.Duplicate} {
		if v, err := w.Do(t.Context(), cassandra.Operation{ID: "1", Statements: []cassandra.Statement{insert}}); v != want {
			t.Errorf("%v, %v; want %v", v, err, want)
		}
	}
	if _, err := w.Write(t.Context(), insert); !errors.Is(err, cassandra.ErrCondition) {
		t.Error(err)
	}
	_, err := w.Write(t.Context(), cassandra.CQL("UPDATE "+name+" SET pair = ? WHERE p = 1 AND c = 'a'", []any{1, "x"}))
	contains(t, err, "(?, ?)")

	name, _ = f.table(`"p""" int, c frozen<map<blob, int>>, d tuple<int, int>`, `"p""", c, d`, cassandra.FenceConfig{})
	w = f.takeOver(1, 1)
	insert = cassandra.CQL("INSERT INTO " + name + ` ("p""", c, d) VALUES (1, {0x01: 1}, (1, 2))`)
	f.accepted(w, insert)
	f.takeOver(2, 1)
	v, err := w.Write(t.Context(), insert)
	f.stale(v, err, 1, 2)
}

func TestTombstonesAreDiagnosed(t *testing.T) {
	f := newFenced(t)
	var columns []string
	for i := range 100 {
		columns = append(columns, fmt.Sprint("v", i))
	}
	name, fe := f.table("p int, c int, "+strings.Join(columns, " int, ")+" int", "p, c", cassandra.FenceConfig{})
	w := f.takeOver(1, 1)
	// One batch of 105,000 cells can exceed the server's write timeout.
	const rows, rowsPerBatch = 1050, 50
	for first := 0; first < rows; first += rowsPerBatch {
		batch := f.session.NewBatch(gocql.UnloggedBatch)
		batch.Cons = gocql.All
		for c := range rowsPerBatch {
			batch.Query("DELETE "+strings.Join(columns, ", ")+" FROM "+name+" WHERE p = 1 AND c = ?", first+c)
		}
		testutil.Await(t, time.Minute, func() error { return f.session.ExecuteBatch(batch) })
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	insert := cassandra.CQL("INSERT INTO " + name + " (p, c) VALUES (1, 5000)")
	_, write := w.Write(ctx, insert)
	_, takeover := fe.TakeOverAs(ctx, stamp(2), 1)
	for _, err := range []error{write, takeover} {
		if !errors.Is(err, cassandra.ErrTombstones) || errors.Is(err, cassandra.ErrStatement) || ctx.Err() != nil {
			t.Fatal(err)
		}
	}
	f.exec("ALTER TABLE " + name + " WITH gc_grace_seconds = 0") // the remedy that the error names
	for errors.Is(takeover, cassandra.ErrTombstones) {
		w, takeover = fe.TakeOverAs(ctx, stamp(2), 1)
	}
	if takeover != nil {
		t.Fatal(takeover)
	}
	f.accepted(w, insert)
}

func TestSelectStarAfterAddColumns(t *testing.T) {
	f := newFenced(t)
	table := fresh("t")
	name := f.cfg.Keyspace + "." + table
	f.exec("CREATE TABLE " + name + " (p int, c int, balance bigint, PRIMARY KEY (p, c))")
	f.exec("INSERT INTO " + name + " (p, c, balance) VALUES (1, 1, 500)")
	read := func(s *gocql.Session) {
		for range 6 { // every node
			row := map[string]any{}
			if err := s.Query("SELECT * FROM "+name+" WHERE p = ?", 1).MapScan(row); err != nil || row["balance"] != int64(500) {
				t.Fatalf("%v, %v", row, err)
			}
		}
	}
	read(f.session)
	f.exec(cassandra.AddColumns(f.cfg.Keyspace, table))
	f.exec("UPDATE " + name + " SET fence = 7 WHERE p = 1")
	read(connect(t, f.cfg)) // prepares the statement again, under the same id
	read(f.session)
}

func TestLocalSerialWithoutHostLookup(t *testing.T) {
	f := newFenced(t)
	cluster := plain(server().ForTest(t))
	cluster.DisableInitialHostLookup = true
	s, err := cassandra.Connect(t.Context(), cluster, cassandra.Config{Keyspace: f.cfg.Keyspace, Serial: gocql.LocalSerial, DataCenter: dataCenter})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	f.fence, err = cassandra.NewFence(t.Context(), s, cassandra.FenceConfig{Keyspace: f.cfg.Keyspace, Table: "shard", Serial: gocql.LocalSerial, DataCenter: dataCenter})
	if err != nil {
		t.Fatal(err)
	}
	f.accepted(f.takeOver(1, f.region, 1), f.set(f.region, 1, 1, "x"))
}
