//go:build linux

package upgrade_test

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"math"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// lastOrderingRelease is the last release that made write timestamps from tokens, as token<<bits | sequence.
const lastOrderingRelease = "ddcf1dc"

// TestMovedTableKeepsItsRowsAndShowsJournalWrites follows "Move a table to the journal" in docs/operations/upgrading.md.
func TestMovedTableKeepsItsRowsAndShowsJournalWrites(t *testing.T) {
	cluster.FullOnly(t)
	released, current := build(t, lastOrderingRelease, "journaler")
	copier := buildManualsCopier(t)
	keyspace := newMoveKeyspace(t)

	for _, c := range []struct {
		name   string
		token  int64
		bits   int
		hidden bool // whether the old table hides a journal's writes
	}{
		{"small_counter", 3, 40, false},                   // in 1970
		{"large_counter", 20_000, 40, true},               // in 2666
		{"kafka_token", time.Now().UnixMicro(), 10, true}, // in over 50,000 years
	} {
		t.Run(c.name, func(t *testing.T) {
			k := keyspace
			k.T = t
			old, moved := c.name, c.name+"_moved"
			k.create(old, everyKindOfColumn)
			large := k.fill(old, c.token, c.bits)

			k.create(moved, everyKindOfColumn)
			for range 2 { // The manual says to run it again after a failure.
				k.run(copier, k.hosts[0], k.name, old, moved)
			}
			want := k.rows(old)
			if got := k.rows(moved); len(want) != filledRows || !slices.Equal(got, want) {
				t.Errorf("the copy has\n%s\nwant these %d rows:\n%s", strings.Join(got, "\n"), filledRows, strings.Join(want, "\n"))
			}
			var got []byte
			k.scan(moved, "SELECT large FROM TABLE WHERE id = 'large' AND item = 'a'", &got)
			if !bytes.Equal(got, large) {
				t.Errorf("the large value differs: %d bytes, want %d", len(got), len(large))
			}
			k.checkTTLs(moved)

			// The control: the same writes without the move.
			for _, w := range k.journal(released, old, "released") {
				if w.visible == c.hidden {
					t.Errorf("in the old table, %q is visible: %t", w.statement, w.visible)
				}
			}
			for _, w := range slices.Concat(k.journal(released, moved, "released"), k.journal(current, moved, "current")) {
				if !w.visible {
					t.Errorf("%q is hidden", w.statement)
				}
			}
		})
	}

	t.Run("keys_and_expiry", func(t *testing.T) {
		k := keyspace
		k.T = t
		const columns = `(a int, b frozen<tuple<int, text>>, c frozen<tuple<int, text>>, s text STATIC, v text, w text, tags set<text>,
			pair tuple<double, text>, PRIMARY KEY ((a, b), c))`
		k.create("keys", columns)
		k.create("keys_moved", columns)
		const ttl = 8 * time.Second
		for _, cql := range []string{
			"INSERT INTO TABLE (a, b, s) VALUES (1, (1, 'b'), 'static only')",
			"INSERT INTO TABLE (a, b, c, v) VALUES (2, (1, 'b'), (1, null), 'expires with its row') USING TTL 8",
			"INSERT INTO TABLE (a, b, c, v) VALUES (3, (1, 'b'), (1, 'c'), 'stays')",
			"UPDATE TABLE USING TTL 8 SET w = 'expires alone' WHERE a = 3 AND b = (1, 'b') AND c = (1, 'c')",
			// The manual's exceptions.
			"INSERT INTO TABLE (a, b, c, tags) VALUES (4, (1, 'b'), (1, 'c'), {'stays'}) USING TTL 8",
			"INSERT INTO TABLE (a, b, c) VALUES (5, (1, 'b'), (1, 'c')) USING TTL 8",
			"INSERT INTO TABLE (a, b, c) VALUES (6, (1, 'b'), (1, 'c'))",
			"UPDATE TABLE USING TTL 8 SET v = 'expires with its row' WHERE a = 6 AND b = (1, 'b') AND c = (1, 'c')",
			"INSERT INTO TABLE (a, b, c, pair) VALUES (7, (1, 'b'), (1, 'c'), (NaN, 'x'))",
		} {
			testutil.Must(t, k.query("keys", cql).WithTimestamp(20_000<<40).Exec())
		}
		k.run(copier, k.hosts[0], k.name, "keys", "keys_moved")
		if got := k.list("keys_moved", "SELECT JSON a FROM TABLE"); len(got) != 7 {
			t.Fatalf("the copy has %v, want 7 rows", got)
		}
		want := []string{
			`{"a": 1, "c": null, "s": "static only", "v": null, "w": null, "tags": null, "pair": null}`,
			`{"a": 3, "c": [1, "c"], "s": null, "v": "stays", "w": null, "tags": null, "pair": null}`,
			`{"a": 4, "c": [1, "c"], "s": null, "v": null, "w": null, "tags": ["stays"], "pair": null}`,
			`{"a": 5, "c": [1, "c"], "s": null, "v": null, "w": null, "tags": null, "pair": null}`,
			`{"a": 7, "c": [1, "c"], "s": null, "v": null, "w": null, "tags": null, "pair": [null, "x"]}`,
		}
		testutil.Await(t, 3*ttl, func() error {
			if got := k.list("keys_moved", "SELECT JSON a, c, s, v, w, tags, pair FROM TABLE"); !slices.Equal(got, want) {
				return fmt.Errorf("the copy has\n%s", strings.Join(got, "\n"))
			}
			return nil
		})
	})
}

// buildManualsCopier builds the program of the manual against the release on which users run it.
func buildManualsCopier(t *testing.T) (binary string) {
	const folder = "examples/copytable"
	return child.Release(t, lastOrderingRelease, folder).Build(t, ".", "./"+folder)
}

// moveKeyspace runs statements in which TABLE stands for one of its tables.
type moveKeyspace struct {
	*testing.T
	name  string
	hosts []string
	db    *gocql.Session
}

func newMoveKeyspace(t *testing.T) moveKeyspace {
	k := moveKeyspace{T: t, name: uniqueKeyspace(lastOrderingRelease), hosts: cluster.Cassandra{}.ForTest(t).Addresses()}
	config := gocql.NewCluster(k.hosts...)
	config.Timeout = time.Minute
	var err error
	k.db, err = config.CreateSession()
	testutil.Must(t, err)
	t.Cleanup(k.db.Close)
	k.changeSchema(fmt.Sprintf("CREATE KEYSPACE %s WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': %d}", k.name, min(3, len(k.hosts))))
	k.changeSchema("CREATE TYPE " + k.name + ".address (street text, number int)")
	return k
}

func (k moveKeyspace) changeSchema(cql string) {
	schemaChanges.Lock()
	defer schemaChanges.Unlock()
	testutil.Must(k, k.db.Query(cql).WithContext(k.Context()).Exec())
}

func (k moveKeyspace) create(table, columns string) {
	k.changeSchema("CREATE TABLE " + k.name + "." + table + " " + columns)
}

func (k moveKeyspace) on(table, cql string) string {
	return strings.ReplaceAll(cql, "TABLE", k.name+"."+table)
}

func (k moveKeyspace) query(table, cql string, args ...any) *gocql.Query {
	return k.db.Query(k.on(table, cql), args...).WithContext(k.Context())
}

func (k moveKeyspace) scan(table, cql string, targets ...any) {
	k.Helper()
	testutil.Must(k, k.query(table, cql).Scan(targets...))
}

// list returns the sorted results of a query for one text.
func (k moveKeyspace) list(table, cql string) (texts []string) {
	k.Helper()
	iter := k.query(table, cql).Iter()
	for text := ""; iter.Scan(&text); {
		texts = append(texts, text)
	}
	testutil.Must(k, iter.Close())
	slices.Sort(texts)
	return texts
}

func (k moveKeyspace) run(binary string, args ...string) {
	k.Helper()
	if output, err := exec.CommandContext(k.Context(), binary, args...).CombinedOutput(); err != nil {
		k.Fatalf("%s: %v\n%s", binary, err, output)
	}
}

const everyKindOfColumn = `(id text, item text, note text STATIC, history list<int> STATIC, v text, "Quoted" text, n int, ratio double,
	at timestamp, large blob, tags set<text>, steps list<int>, counts map<int, text>, fixed frozen<list<text>>, home address,
	work frozen<address>, pair tuple<int, text>, PRIMARY KEY (id, item)) WITH default_time_to_live = 864000`

// rows returns all values but the large one. JSON alone would show NaN as null.
func (k moveKeyspace) rows(table string) []string {
	return k.list(table, `SELECT JSON id, item, note, history, v, "Quoted", intAsBlob(n), doubleAsBlob(ratio), at, tags, steps, counts, fixed,
		home, work, pair FROM TABLE`)
}

// filledRows is the number of rows that fill leaves. They need several of the program's pages.
const filledRows = 10 + 25 + 2*4

// fill writes and deletes rows as two successive owners did, and returns the large value.
func (k moveKeyspace) fill(table string, token int64, bits int) (large []byte) {
	timestamp := token << bits
	write := func(cql string, args ...any) {
		k.Helper()
		testutil.Must(k, k.query(table, cql, args...).WithTimestamp(timestamp).Exec())
		timestamp++
	}
	large = make([]byte, 3<<20) // The test servers accept 4 MiB in one write.
	rand.Read(large)
	write("INSERT INTO TABLE (id, item, large) VALUES ('large', 'a', ?)", large)
	write(`INSERT INTO TABLE (id, item, note, history, v, "Quoted", n, ratio, at, tags, steps, counts, fixed, home, work, pair)
		VALUES ('full', 'a', 'static', [1, 1], ?, 'null', -1, 0.1, 1700000000123, {'', 'b'}, [2, 1, 2], {1: '', 2: 'b'}, ['x'],
		{street: 'a'}, {number: 1}, (null, 'b'))`, "a \\ \"b\", 'c'\n\x00é")
	write("INSERT INTO TABLE (id, item, ratio) VALUES ('full', 'nan', ?)", math.NaN())
	write("INSERT INTO TABLE (id, item, v, n, fixed) VALUES ('empty', '', '', blobAsInt(0x), [])")
	write("INSERT INTO TABLE (id, item, v) VALUES ('empty', 'null', null)")
	write("INSERT INTO TABLE (id, item) VALUES ('key only', 'a')")
	write("INSERT INTO TABLE (id, note) VALUES ('static only', 'static')")
	write("UPDATE TABLE SET v = 'updated' WHERE id = 'no insert' AND item = 'a'")
	write("INSERT INTO TABLE (id, item, v) VALUES ('ttl', 'a', 'for ever') USING TTL 0")
	write("UPDATE TABLE USING TTL 3600 SET n = 1, fixed = ['x'], pair = (1, 'a') WHERE id = 'ttl' AND item = 'a'")
	write("UPDATE TABLE USING TTL 7200 SET note = 'static' WHERE id = 'ttl'")
	write("INSERT INTO TABLE (id, item, v, tags) VALUES ('trimmed', 'a', 'old', {'a', 'b'})")
	for i := range 25 {
		write("INSERT INTO TABLE (id, item, n) VALUES ('wide', ?, ?)", fmt.Sprint(i), i)
	}
	for _, build := range []string{"released", "current"} {
		for _, id := range []string{"update", "delete", "delete partition", "cell", "row", "range", "partition"} {
			write("INSERT INTO TABLE (id, item, v) VALUES (?, 'a', 'old')", build+" "+id)
		}
	}

	timestamp = (token + 1) << bits
	write("UPDATE TABLE SET v = null, tags = tags - {'a'} WHERE id = 'trimmed' AND item = 'a'")
	for _, build := range []string{"released", "current"} {
		write("DELETE v FROM TABLE WHERE id = ? AND item = 'a'", build+" cell")
		write("DELETE FROM TABLE WHERE id = ? AND item = 'a'", build+" row")
		write("DELETE FROM TABLE WHERE id = ? AND item >= 'a'", build+" range")
		write("DELETE FROM TABLE WHERE id = ?", build+" partition")
	}
	return large
}

// checkTTLs checks that each value has what remained of its own TTL, and not the table's default.
func (k moveKeyspace) checkTTLs(table string) {
	for column, want := range map[string]int{"v": 0, "n": 3600, "fixed": 3600, "pair": 3600, "note": 7200} {
		var got int
		k.scan(table, "SELECT TTL("+column+") FROM TABLE WHERE id = 'ttl'", &got)
		if got > want || got < want*9/10 {
			k.Errorf("%s has a TTL of %d s, want about %d s", column, got, want)
		}
	}
}

type journalWrite struct {
	statement string
	visible   bool
}

// journal lets a build update, delete and insert again the rows that fill has left for it. The journal must accept every write.
func (k moveKeyspace) journal(binary, table, build string) (writes []journalWrite) {
	const insert = "INSERT INTO TABLE (id, item, v) VALUES (ID, 'a', 'new')"
	cases := []struct {
		id, cql string
		want    []string
	}{
		{"update", "UPDATE TABLE SET v = 'new' WHERE id = ID AND item = 'a'", []string{"new"}},
		{"delete", "DELETE FROM TABLE WHERE id = ID AND item = 'a'", nil},
		{"delete partition", "DELETE FROM TABLE WHERE id = ID", nil},
		{"cell", insert, []string{"new"}},
		{"row", insert, []string{"new"}},
		{"range", insert, []string{"new"}},
		{"partition", insert, []string{"new"}},
	}
	withID := func(cql, id string) string { return strings.ReplaceAll(cql, "ID", "'"+build+" "+id+"'") }
	var statements []string
	for _, c := range cases {
		statements = append(statements, k.on(table, withID(c.cql, c.id)))
	}
	schemaChanges.Lock() // The first run creates Tenure's tables.
	defer schemaChanges.Unlock()
	k.run(binary, append([]string{strings.Join(k.hosts, ","), k.name, table}, statements...)...)
	for i, c := range cases {
		got := k.list(table, withID("SELECT v FROM TABLE WHERE id = ID", c.id))
		writes = append(writes, journalWrite{statements[i], slices.Equal(got, c.want)})
	}
	return writes
}
