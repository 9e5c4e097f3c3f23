package schema

import (
	"errors"
	"testing"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const insert = "INSERT INTO ks.t (p, c, v) VALUES (?, ?, ?)"

// Two processes use one text. The second never gets UNPREPARED, because the first has already prepared the text again.
func TestAlteredTypeIsFollowed(t *testing.T) {
	withBoth(t, func(t *testing.T, open opener) {
		f := newFixture(t, "CREATE TYPE ks.address (city text)", table("p int, c int, v map<int, frozen<address>>"))
		writers := []writer{f.own(open(f, f.db), 1), f.own(open(f, f.connect(f.cluster.Credentials())), 2)}
		for _, step := range []struct{ change, want string }{
			{"ALTER TABLE ks.t ADD other int", `{"v": {"1": {"city": "Bonn"}}}`},
			{"ALTER TYPE ks.address ADD zip text", `{"v": {"1": {"city": "Bonn", "zip": "53111"}}}`},
			{"ALTER TYPE ks.address RENAME city TO town", `{"v": {"1": {"town": "Beuel", "zip": "53111"}}}`},
		} {
			f.exec(step.change)
			for i, w := range writers {
				testutil.Must(f, f.write(w, insert, i+1, 0, map[int]map[string]any{1: {"city": "Bonn", "town": "Beuel", "zip": "53111"}}))
			}
			f.wantRows("v", step.want, step.want)
		}
		for field, renamed := range map[string]bool{"city": true, "typo": false} {
			err := f.write(writers[0], "UPDATE ks.t SET v = fromJson(?) WHERE p = 1 AND c = 0", `{"1": {"`+field+`": "Bonn"}}`)
			if !errors.Is(err, cassandra.ErrStatement) || errors.Is(err, cassandra.ErrStatementText) != renamed {
				t.Errorf("JSON with the field %s: %v, want ErrStatementText: %v", field, err, renamed)
			}
		}
	})
}

// The server takes the old encoding of the address as a blob.
func TestColumnAddedAgainIsFollowed(t *testing.T) {
	withBoth(t, func(t *testing.T, open opener) {
		f := newFixture(t, table("p int, c int, v inet"))
		w := f.own(open(f, f.db), 1)
		testutil.Must(f, f.write(w, insert, 1, 0, "::1"))
		f.exec("ALTER TABLE ks.t DROP v", "ALTER TABLE ks.t ADD v blob")
		testutil.Must(f, f.write(w, insert, 1, 0, "::1"))
		f.wantRows("v", `{"v": "0x3a3a31"}`)
	})
}

func TestRecreatedTableIsFollowed(t *testing.T) {
	withBoth(t, func(t *testing.T, open opener) {
		f := newFixture(t, table("p int, c int, v int"))
		take := open(f, f.db)
		w := f.own(take, 1)
		testutil.Must(f, f.write(w, insert, 1, 0, "7"))
		query := f.qualify("SELECT c FROM ks.t WHERE p = ?")
		other := f.connect(f.cluster.Credentials())
		for _, step := range []struct{ columns, value, want string }{
			{"p int, c int, v text", "7", `{"v": "7"}`}, // the old bytes are valid text
			{"p bigint, c bigint, v bigint", "5000000000", `{"v": 5000000000}`},
		} {
			f.exec("DROP TABLE ks.t", table(step.columns))
			err := f.write(w, insert, 1, 0, step.value)
			if errors.Is(err, cassandra.ErrFenceGone) {
				w = f.own(take, 1)
				err = f.write(w, insert, 1, 0, step.value)
			}
			testutil.Must(f, err)
			f.wantRows("v", step.want)
			testutil.Must(f, other.Query(query, 1).Exec())
			testutil.Must(f, w.Query(t.Context(), query, 1).Scan(new(int)))
		}
		f.exec("ALTER TABLE ks.t RENAME p TO q")
		testutil.Must(f, f.write(w, "INSERT INTO ks.t (q, c, v) VALUES (?, ?, ?)", 1, 0, 8))
		f.wantRows("v", `{"v": 8}`)
	})
}

// Another process prepares the query first, so the server never tells this one's driver about the new key type.
func TestQueryFollowsRecreatedTable(t *testing.T) {
	f := newFixture(t, table("p int, c int, v int"))
	take := openJournal(f, f.db)
	query := f.qualify("SELECT v FROM ks.t WHERE p = 1 AND c = ?")
	testutil.Must(f, f.own(take, 1).Query(t.Context(), query, "7").Exec())
	f.exec("DROP TABLE ks.t", table("p int, c text, v int"), "INSERT INTO ks.t (p, c, v) VALUES (1, '7', 1)")
	testutil.Must(f, f.connect(f.cluster.Credentials()).Query(query, "7").Exec())
	testutil.Must(f, f.own(take, 1).Query(t.Context(), query, "7").Scan(new(int)))
}

func TestReplayAfterSchemaChange(t *testing.T) {
	f := newFixture(t, "CREATE TYPE ks.point (x int, y text)", table("p int, c int, v set<frozen<point>>"))
	take := openJournal(f, f.db)
	testutil.Must(f, f.write(f.own(take, 1), insert, 1, -2, []map[string]any{{"x": -3}}))
	f.unmark()

	f.exec("DROP TABLE ks.t", table("p int, c float, v set<frozen<point>>"))
	_, err := take(1)
	if _, ok := errors.AsType[*cassandra.BlockedError](err); !ok || errors.Is(err, cassandra.ErrStatement) {
		t.Errorf("replaying an int into a float: %v", err)
	}
	f.wantRows("c")

	f.exec("DROP TABLE ks.t", "CREATE TYPE ks.wide (y text, z int, x bigint)", table("p bigint, c varint, v set<frozen<wide>>"))
	f.own(openJournal(f, f.db), 1)
	f.wantRows("p, c, v", `{"p": 1, "c": -2, "v": [{"y": null, "z": null, "x": -3}]}`)
}
