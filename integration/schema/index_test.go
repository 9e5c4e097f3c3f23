package schema

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// sizedStatements returns statements whose indexed value has n bytes.
func sizedStatements(n int) []statement {
	x := func(less int) string { return strings.Repeat("x", n-less) }
	return []statement{
		set("v = ?", x(0)), set("v = :named", x(0)), set("v = (text) ?", x(0)), set("v = '" + x(2) + "'''''"), set("v = $$" + x(0) + "$$"),
		set("v = fromJson(?)", `"\u0041`+x(1)+`"`), set("v = blobAsText(0x" + strings.Repeat("41", n) + ")"), document(`"v": "\n\u00fc` + x(3) + `"`),
		set(`"Odd" = ?`, x(0)), set("plain = ?", x(0)),
		set("s = ?", []string{"a", x(0)}), set("s = s + {'a', '" + x(0) + "'}"), set("s += ?", []string{x(0)}), set("s = s - ?", []string{x(0)}),
		document(`"s": ["a", "` + x(0) + `"]`), cql("DELETE s[?] FROM ks.t WHERE p = 1 AND c = 'c'", x(0)),
		set("mk[?] = 'v'", x(0)), set("mk['k'] = ?", x(0)), set("mk[:a] = :b", x(0), "v"), set("mk = mk - ?", []string{"a", x(0)}),
		set("mv[?] = 'v'", x(0)), set("mv['k'] = '" + x(0) + "'"), set("mv = mv - ?", []string{"a", x(0)}), document(`"mv": {"k": "` + x(0) + `"}`),
		set("me[?] = ?", "key", x(9)), set("me = ?", map[string]string{x(9): "abc"}), set("me = me - ?", []string{x(6)}),
		set("fl = ?", []string{"a", x(13)}), set("fl = ['a', '" + x(13) + "']"), document(`"fl": ["a", "` + x(13) + `"]`),
		set("u = ?", map[string]any{"x": 1, "y": x(12)}), set("u = {y: ?, x: 1}", x(12)), document(`"u": {"y": "` + x(8) + `"}`),
	}
}

func keyStatements(n int) []statement {
	c := strings.Repeat("x", n)
	return []statement{
		cql("INSERT INTO ks.t (p, c) VALUES (1, ?)", c), cql("UPDATE ks.t SET v = 'v' WHERE p = 1 AND c IN ?", []string{"a", c}),
		cql("UPDATE ks.t SET v = 'v' WHERE p = 1 AND c IN ('a', ?)", c), cql("DELETE FROM ks.t WHERE p = 1 AND c = ?", c),
		cql("DELETE FROM ks.t WHERE p = 1 AND c > ?", c),
	}
}

// wantAgreement checks that w refuses a statement, as the fault of its data, exactly if the server does. It returns the number
// of refusals.
func (f *fixture) wantAgreement(db *gocql.Session, w writer, statements []statement) (refused int) {
	f.Helper()
	for _, s := range statements {
		want := db.Query(f.qualify(s.text), s.args...).Exec()
		got := f.write(w, s.text, s.args...)
		if got != nil && (!errors.Is(got, cassandra.ErrStatement) || errors.Is(got, cassandra.ErrStatementText)) {
			f.Fatalf("%.60s %.60s: %.500v; the server says %.200v", s.text, fmt.Sprint(s.args), got, want)
		}
		if (got == nil) != (want == nil) {
			f.Errorf("%.60s %.60s: %.300v; the server says %.200v", s.text, fmt.Sprint(s.args), got, want)
		}
		if want != nil {
			refused++
		}
	}
	return refused
}

func TestIndexChecksAgreeWithServer(t *testing.T) {
	cluster.FullOnly(t)
	for kind, limit := range map[string]int{"legacy_local_table": 65534, "sai": 8192} {
		t.Run(kind, func(t *testing.T) {
			f := newFixture(t, "CREATE TYPE ks.point (x int, y text)", table(`p int, c text, v text, "Odd" text, plain text, s set<text>,
				mk map<text, text>, mv map<text, text>, me map<text, text>, fl frozen<list<text>>, u frozen<point>`))
			role := f.keyspace
			f.exec("CREATE ROLE "+role+" WITH PASSWORD = 'secret' AND LOGIN = true", "GRANT ALL ON KEYSPACE "+f.keyspace+" TO "+role)
			user := f.connect(role, "secret")
			w := f.own(openJournal(f, user), 1)
			f.wantAgreement(user, w, sizedStatements(20)) // the texts are cached before the indexes exist
			targets := []string{"v", `"Odd"`, "s", "KEYS(mk)", "VALUES(mv)", "ENTRIES(me)", "FULL(fl)", "u"}
			statements := sizedStatements
			if kind == "sai" {
				targets = append(targets, "c")
				statements = func(n int) []statement { return append(sizedStatements(n), keyStatements(n)...) }
			}
			for i, target := range targets {
				f.exec(fmt.Sprintf("CREATE INDEX i%d ON ks.t (%s) USING '%s'", i, target, kind))
			}
			if n := f.wantAgreement(user, w, statements(limit+1)); n < 25 {
				t.Errorf("the server refused only %d values over the limit", n)
			}
			if n := f.wantAgreement(user, w, statements(limit)); n > 0 {
				t.Errorf("the server refused %d values at the limit", n)
			}

			// Guardrails do not apply to a superuser. They do apply to a user who can see the settings and all roles.
			few := append(statements(limit)[:1], statements(limit + 1)[0])
			f.wantAgreement(f.db, f.own(openJournal(f, f.db), 2), few)
			f.exec("GRANT SELECT ON system_views.settings TO "+role, "GRANT DESCRIBE ON ALL ROLES TO "+role)
			f.wantAgreement(user, f.own(openJournal(f, user), 2), few)

			f.exec("DROP INDEX ks.i0")
			if f.wantAgreement(user, w, few) > 0 {
				t.Error("the server refused a value without an index")
			}
		})
	}
}

type vector []float32

func (v vector) MarshalCQL(gocql.TypeInfo) ([]byte, error) {
	return binary.Append(nil, binary.BigEndian, []float32(v))
}

// Only replicas check vectors. In a lightweight transaction that is after the Paxos decision.
func TestVectorChecksAgreeWithServer(t *testing.T) {
	withBoth(t, func(t *testing.T, open opener) {
		f := newFixture(t, table("p int, c text, v vector<float, 2>, e vector<float, 2>"))
		w := f.own(open(f, f.db), 1)
		testutil.Must(f, f.write(w, "INSERT INTO ks.t (p, c, v) VALUES (1, ?, ?)", "before", vector{1, 1}))
		f.exec("CREATE INDEX ON ks.t (v) USING 'sai'", "CREATE INDEX ON ks.t (e) USING 'sai' WITH OPTIONS = {'similarity_function': 'EUCLIDEAN'}")
		var statements []statement
		for _, column := range []string{"v", "e"} {
			for _, value := range []statement{
				cql("?", vector{0, 0}), cql("?", vector{0, 1e-20}), cql("?", vector{float32(math.NaN()), 1}), cql("?", vector{1e17, 1}),
				cql("?", vector{-2e17, 1}), cql("null"), cql("[0, -0.0]"), cql("[0, -1.5e-3]"), cql("[Infinity, 1]"), cql("[1e+18, 1]"),
				cql("[?, 0]", float32(0)), cql("fromJson(?)", "[0.0, 0]"), cql("fromJson(?)", "[0.5, 0]"),
			} {
				args := append([]any{fmt.Sprint(len(statements))}, value.args...)
				statements = append(statements, cql("INSERT INTO ks.t (p, c, "+column+") VALUES (1, ?, "+value.text+")", args...))
			}
		}
		if n := f.wantAgreement(f.db, w, statements); n != 12 {
			t.Errorf("the server refused %d vectors, want 12", n)
		}
	})
}

// The coordinator accepts a null in a frozen collection, and replicas fail when they compare it.
func TestNullElementsAreRefusedWhereSorted(t *testing.T) {
	withBoth(t, func(t *testing.T, open opener) {
		f := newFixture(t, table("p int, c frozen<list<text>>, v frozen<list<text>>"))
		w := f.own(open(f, f.db), 1)
		good := []string{"a"}
		bad := []*string{nil}
		testutil.Must(f, f.write(w, insert, 1, good, good))
		if err := f.write(w, insert, 1, bad, good); !errors.Is(err, cassandra.ErrStatement) {
			t.Fatalf("in a clustering key: %v", err)
		}
		f.exec("CREATE INDEX ON ks.t (FULL(v))")
		if err := f.write(w, insert, 1, good, bad); !errors.Is(err, cassandra.ErrStatement) {
			t.Fatalf("in an indexed column: %v", err)
		}
		testutil.Must(f, f.write(w, insert, 1, good, good))
	})
}
