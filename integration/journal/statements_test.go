//go:build linux

package journal

import (
	"context"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"net"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/scylladb/gocqlx/v2"
	"github.com/scylladb/gocqlx/v2/qb"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

const (
	pointType = "CREATE TYPE ks.point (x int, y text)"
	columns   = ` (p text, c int, d int, st int STATIC, txt text, asc_ ascii, bin blob, big bigint, small smallint, tiny tinyint, var varint,
		dec decimal, dbl double, flt float, yes boolean, id uuid, tid timeuuid, ts timestamp, day date, tod time, dur duration, ip inet,
		s set<int>, m map<text, int>, fl frozen<list<int>>, l list<int>, tup tuple<int, text>, u point, fu frozen<point>, "Mixed" int,
		PRIMARY KEY (p, c, d))`
)

// randomStatement returns a text with %s for the table.
func randomStatement(rng *rand.Rand) (cql string, args []any) {
	n, word := rng.IntN(4), []string{"", "it's", "ü", "a -- b"}[rng.IntN(4)]
	p, c, d := fmt.Sprint("p", rng.IntN(2)), rng.IntN(2), rng.IntN(2)
	at, point := time.Unix(rng.Int64N(1<<31), 0), map[string]any{"x": n, "y": word}
	cells := [][2]any{
		{"txt", word}, {"asc_", "x"}, {"bin", []byte(word)}, {"big", rng.Int64()}, {"small", n}, {"tiny", -n}, {"var", big.NewInt(-rng.Int64())},
		{"dbl", rng.Float64()}, {"flt", rng.Float32()}, {"yes", n > 1}, {"id", gocql.MaxTimeUUID(at)}, {"tid", gocql.MinTimeUUID(at)}, {"ts", at},
		{"day", at}, {"tod", time.Duration(n)}, {"dur", gocql.Duration{Days: int32(n)}}, {"ip", net.IPv4(10, 0, 0, byte(n))}, {"s", rng.Perm(n)},
		{"m", map[string]int{word: n}}, {"fl", rng.Perm(n)}, {"u", point}, {"fu", point}, {`"Mixed"`, n},
		{"txt", nil}, {"s", nil}, {"txt", gocql.UnsetValue}, {"m", gocql.UnsetValue},
	}
	cell := cells[rng.IntN(len(cells))]
	column, value := cell[0].(string), cell[1]
	const row = " WHERE p = ? AND c = ? AND d = ?"
	forms := [][]any{
		{"INSERT INTO %s (p, c, d, " + column + ") VALUES (?, ?, ?, ?)", p, c, d, value},
		{"INSERT INTO %s (p, c, d, " + column + ") VALUES (:p, :c, :d, :v) USING TTL :t;", p, c, d, value, 3600},
		{"UPDATE %s /* why */ USING TTL 3600 SET " + column + " = ?" + row, value, p, c, d},
		{"UPDATE %s SET " + column + " = ? WHERE p IN ? AND c IN (0, ?) AND d = ?", value, []string{p, "p1"}, c, d},
		{"UPDATE %s SET st = ? WHERE p = ?", n, p},
		{"UPDATE %s SET s = s + ?, m[?] = ?" + row, []int{n}, word, n, p, c, d},
		{"UPDATE %s SET s -= ?, m = m - ?" + row, []int{n}, []string{word}, p, c, d},
		{"UPDATE %s SET s = {9}, m = {'z': 1}, u = {y: 'only'}" + row, p, c, d},
		{"UPDATE %s SET u.x = ?, tup = (?, ?), dec = fromJson(?), bin = textAsBlob('x')" + row, n, n, word, fmt.Sprint(n, ".50"), p, c, d},
		{"INSERT INTO %s JSON ?", fmt.Sprintf(`{"p": %q, "c": %d, "d": %d, "TXT": %q, "\"Mixed\"": %d}`, p, c, d, word, n)},
		{`INSERT INTO %s JSON '{"p": "p0", "c": 0, "d": 0, "s": [7], "txt": "it''s"}' DEFAULT UNSET`},
		{"DELETE l, " + column + " FROM %s" + row, p, c, d},
		{"DELETE m[?], u.y FROM %s" + row, word, p, c, d},
		{"DELETE FROM %s" + row, p, c, d},
		{"DELETE FROM %s WHERE p = ? AND (c, d) > (?, ?)", p, c, d},
		{"DELETE FROM %s WHERE p = ?", p},
	}
	if rng.IntN(3) == 0 {
		forms = forms[:4]
	}
	form := forms[rng.IntN(len(forms))]
	return form[0].(string), form[1:]
}

// The journal, with every entry replayed, leaves the same rows as the plain statements run once in order.
func TestReplayEqualsPlainStatements(t *testing.T) {
	cluster.FullOnly(t)
	f := newFixture(t, pointType, "CREATE TABLE ks.plain"+columns, "CREATE TABLE ks.fenced"+columns)
	seed := testutil.Seed(t, 1)
	rounds := testutil.Sized(40, 500)
	rng, j := rand.New(rand.NewPCG(seed, 0)), f.journal(f.db, "fenced")
	w := f.takeOver(j, 1)
	for round := range rounds {
		var stmts []cassandra.Statement
		for range 1 + rng.IntN(16) {
			cql, args := randomStatement(rng)
			f.exec(fmt.Sprintf(cql, "ks.plain"), args...)
			stmts = append(stmts, cassandra.CQL(fmt.Sprintf(cql, "fenced"), args...))
		}
		_, err := w.Write(t.Context(), stmts...)
		testutil.Must(f, err)
		want, applied := f.dump("plain"), f.dump("fenced")
		f.unmark()
		w = f.takeOver(j, round+2)
		if replayed := f.dump("fenced"); !reflect.DeepEqual(applied, want) || !reflect.DeepEqual(replayed, want) {
			t.Fatalf("seed %d, round %d: %v\napplied  %v\nreplayed %v\nwant     %v", seed, round, stmts, applied, replayed, want)
		}
	}
}

// A large entry is applied in batches that span partitions.
func TestLargeEntryIsAppliedAndReplayed(t *testing.T) {
	const keys = 600
	f := newFixture(t, "CREATE TABLE ks.t (k int PRIMARY KEY, v int)")
	j := f.journal(f.db, "t")
	var stmts []cassandra.Statement
	for k := range keys {
		stmts = append(stmts, cassandra.CQL("UPDATE t SET v = 9 WHERE k = ?", k), cassandra.CQL("DELETE FROM t WHERE k = ?", k))
		if k%2 == 0 {
			stmts = append(stmts, cassandra.CQL("INSERT INTO t (k, v) VALUES (?, 1)", k))
		}
	}
	check := func(when string) {
		var rows, sum int
		if testutil.Must(f, f.query("SELECT count(*), sum(v) FROM ks.t").Scan(&rows, &sum)); rows != keys/2 || sum != keys/2 {
			t.Errorf("after the %s: %d rows with sum %d, want %d of each", when, rows, sum, keys/2)
		}
	}
	_, err := f.takeOver(j, 1).Write(t.Context(), stmts...)
	testutil.Must(f, err)
	check("write")
	f.exec("TRUNCATE ks.t")
	f.unmark()
	f.takeOver(j, 2)
	check("replay")
}

func (f *fixture) dump(table string) []map[string]any {
	rows, err := f.query("SELECT JSON * FROM ks." + table).Iter().SliceMap()
	testutil.Must(f, err)
	return rows
}

// Whatever the server would refuse is refused before the commit, so nothing is written and the journal is not blocked.
func TestInvalidWritesDoNotBlock(t *testing.T) {
	f := newFixture(t, pointType, "CREATE TABLE ks.t"+columns, "CREATE INDEX ON ks.t (txt)", "CREATE INDEX ON ks.t (KEYS(m))",
		"CREATE TABLE ks.k (a text, b text, c text, d text, v int, PRIMARY KEY ((a, b), c, d))")
	j := f.journal(f.db, "t", "k")
	w := f.takeOver(j, 1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	long := strings.Repeat("x", 70_000)
	set := func(assignment string, args ...any) cassandra.Statement {
		return cassandra.CQL("UPDATE t SET "+assignment+" WHERE p = 'p' AND c = 0 AND d = 0", args...)
	}
	key := func(args ...any) cassandra.Statement {
		return cassandra.CQL("INSERT INTO k (a, b, c, d) VALUES (?, ?, ?, ?)", args...)
	}
	document := func(fields string) cassandra.Statement {
		return cassandra.CQL("INSERT INTO t JSON ?", `{"p": "p", "c": 0, `+fields+"}")
	}
	ttl := func(seconds int) cassandra.Statement {
		return cassandra.CQL("INSERT INTO t (p, c, d) VALUES ('p', 0, 0) USING TTL ?", seconds)
	}
	valid := cassandra.BoundQuery(qb.Insert(f.keyspace+".k").Columns("a", "b", "c", "d").TTL(time.Hour).Query(gocqlx.NewSession(f.db)).BindMap(qb.M{"a": "a", "b": "", "c": "", "d": "d"}))
	for i, stmt := range []cassandra.Statement{
		key(nil, "b", "c", "d"), key("a", "b", nil, "d"), key("a", "b", gocql.UnsetValue, "d"), key(long, "b", "c", "d"), key("a", "b", long, "d"),
		key(long[:40_000], long[:40_000], "c", "d"), key("a", "b", long[:40_000], long[:40_000]),
		cassandra.CQL("DELETE FROM t WHERE p IN ?", []string{"p", ""}), cassandra.CQL("DELETE FROM t WHERE p = 'p' AND c > ?", nil),
		set("txt = ?", "\xff"), set("asc_ = ?", "ü"), set("tid = ?", gocql.UUID{1}), set("s = ?", []*int{nil}), set("m[?] = 1", nil),
		set("dur = ?", gocql.Duration{Months: 1, Days: -1}), set("big = fromJson(?)", "{"), set("big = blobAsBigint(?)", []byte{1}),
		set("tup = ?", []any{1, "x"}), set("id = uuid()"), set("l = ?", []int{1}),
		set("txt = ?", long), set("m = ?", map[string]int{long: 1}), set("m[?] = 1", long), document(`"d": 0, "txt": "` + long + `"`),
		document(`"d": "x"`), document(`"txt": "no key"`), document(`"d": 0, "typo": 1`), document(`"d": 0, "l": [1]`), document(""),
		cassandra.CQL("DELETE FROM t WHERE p = 'p' AND c > null"), cassandra.CQL("DELETE FROM t WHERE p = 'p' AND (c, d) > (0, ?)", nil),
		cassandra.CQL("DELETE FROM k WHERE a = 'a' AND b = 'b' AND c > ?", long), cassandra.CQL("DELETE FROM t WHERE p = 'p' AND c = ?", nil),
		cassandra.CQL("DELETE FROM t WHERE p = 'p' AND c IN (0, ?)", nil), cassandra.CQL("DELETE FROM t WHERE p = 'p' AND c > ?", gocql.UnsetValue),
		ttl(-1), ttl(700_000_000),
		cassandra.CQL("INSERT INTO k JSON ?", fmt.Sprintf(`{"a": "a", "b": "b", "c": %q, "d": %[1]q}`, long[:40_000])),
	} {
		if v, err := w.Write(ctx, valid, stmt); v != fence.NotApplied || !errors.Is(err, cassandra.ErrStatement) || len(err.Error()) > 2000 {
			t.Errorf("case %d: %v, %.500v", i, v, err)
		}
	}
	if _, err := w.Write(ctx, document(`"d": 0, "typo": 1`)); errors.Is(err, cassandra.ErrStatementText) {
		t.Errorf("the text is blamed for a field of a bound document: %v", err)
	}
	if rows := append(f.dump("k"), f.dump("t")...); len(rows) > 0 {
		t.Errorf("refused writes left %d rows", len(rows))
	}
	// Server versions differ on these. Each must be either applied or refused.
	for i, stmt := range []cassandra.Statement{
		set("ts = ?, day = ?", time.Time{}, time.Time{}), set("small = blobAsSmallint(0x)"), set("s = {blobAsInt(0x)}"), set("m = ?", map[string]*int{"a": nil}),
		set("fl = ?", []*int{nil}), set("s = s - ?", []*int{nil}), set("s = s + ?", nil), set("u = ?", map[string]any{"y": "\xff"}), set("dec = blobAsDecimal(0x)"),
		cassandra.CQL("DELETE m[?] FROM t WHERE p = 'p' AND c = 0 AND d = 0", nil), cassandra.CQL("DELETE FROM t WHERE p = 'p' AND c > blobAsInt(0x)"),
		cassandra.CQL("DELETE FROM t WHERE p = 'p' AND c > 5 AND c < 1"), cassandra.CQL("DELETE FROM t WHERE p IN ?", []string{}),
		cassandra.CQL("DELETE FROM t WHERE p = 'p' AND c IN ?", []*int{nil}), cassandra.CQL("DELETE FROM k WHERE a = 'a' AND b = 'b' AND c = ?", long),
		cassandra.CQL("UPDATE t SET txt = 'x' WHERE p = 'p' AND (c, d) IN ((0, ?))", nil), ttl(600_000_000), document(`"d": 0, "s": [null]`),
	} {
		if v, err := w.Write(ctx, stmt); err != nil && (v != fence.NotApplied || !errors.Is(err, cassandra.ErrStatement)) {
			t.Errorf("borderline case %d: %v, %.500v", i, v, err)
		}
	}
	_, err := w.Write(ctx, valid, set("m = ?", map[string]int{long[:40_000]: 1, long[:40_001]: 2}))
	testutil.Must(f, err)

	// A table that is dropped after the commit does block the journal, until an operator discards the entry.
	f.unmark()
	f.exec("DROP TABLE ks.k")
	_, err = j.TakeOverAs(ctx, stamp(2), "r")
	if blocked, ok := errors.AsType[*cassandra.BlockedError](err); !ok || !strings.Contains(blocked.Statement, ".k ") {
		t.Errorf("after DROP TABLE: %v", err)
	}
	admin, err := cassandra.NewJournalAdmin(ctx, f.db, cassandra.JournalConfig{Keyspace: f.keyspace})
	testutil.Must(f, err)
	names, err := admin.Names(ctx)
	if err != nil || len(names) != 1 {
		t.Fatal(names, err)
	}
	status, err := admin.Status(ctx, names[0])
	testutil.Must(f, errors.Join(err, admin.Discard(ctx, names[0], status.Entry)))
}
