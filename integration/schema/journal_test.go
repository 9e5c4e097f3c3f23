package schema

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

type statement struct {
	text string
	args []any
}

func cql(text string, args ...any) statement { return statement{text, args} }

func set(assignment string, args ...any) statement {
	return cql("UPDATE ks.t SET "+assignment+" WHERE p = 1 AND c = 'c'", args...)
}

func document(fields string) statement {
	return cql("INSERT INTO ks.t JSON ?", `{"p": 1, "c": "c", `+fields+"}")
}

func TestJournalClearsLists(t *testing.T) {
	f := newFixture(t, table("p int, c text, l list<int>"))
	take := openJournal(f, f.db)
	w := f.own(take, 1)
	for _, s := range []statement{
		set("l = []"), set("l = null"), set("l = ?", []int{}), set("l = ?", nil), set("l = fromJson(?)", "[]"),
		document(`"l": []`), document(`"l": null`), cql("INSERT INTO ks.t (p, c, l) VALUES (1, 'c', [])"),
	} {
		f.exec("INSERT INTO ks.t (p, c, l) VALUES (1, 'c', [1])")
		testutil.Must(f, f.write(w, s.text, s.args...))
		f.wantRows("l", `{"l": null}`)
		f.exec(set("l = l + [2]").text)
		f.unmark()
		w = f.own(take, 1)
		f.wantRows("l", `{"l": [2]}`) // the replay leaves a later write alone
	}
	testutil.Must(f, f.write(w, set("l = ?").text, gocql.UnsetValue))
	f.wantRows("l", `{"l": [2]}`)
}

func TestJournalBlame(t *testing.T) {
	f := newFixture(t, table("p int, c text, l list<int>, n int, gone int, a ascii, b blob, d date, ti time, ts timestamp, ip inet, id timeuuid, s set<int>, small smallint"), "ALTER TABLE ks.t DROP gone")
	w := f.own(openJournal(f, f.db), 1)
	for program, statements := range map[bool][]statement{
		true: {
			document(`"l": [1]`), document(`"l": "[1]"`), document(`"gone": 1`), set("l = [?]", 1), set("l = ?", []int{1}), set("l = (list<int>) [1]"),
			set("l = fromJson(?)", "[1]"), set("l = l + ?", []int{}), set("n = ?", 1.5), cql("UPDATE ks.t SET n = textAsBlob(?) WHERE p = ? AND c = ?", "x", 1, "c"),
		},
		false: {
			set("n = 'x'"), set("n = 99999999999"), set("a = 'ü'"), set("b = 0x1"), set("d = '2020-13-45'"), set("ti = '25:00:00'"), set("ts = 'x'"),
			set("ip = '::zz'"), set("id = 5132b130-ae79-41e4-ab27-0800200c9a66"), set("s = {'x'}"), set("s = {null}"),
			cql(`INSERT INTO ks.t JSON '{"p": "x", "c": "c"}'`), cql("INSERT INTO ks.t (p, c) VALUES (1, 'c') USING TTL -1"),
			document(`"typo": 1`), document(`"n": "x"`), document(""), set("n = ?", "x"), set("n = ?", int64(1)<<40),
			set("small = fromJson(?)", `""`),
		},
	} {
		for _, s := range statements {
			if err := f.write(w, s.text, s.args...); !errors.Is(err, cassandra.ErrStatement) || errors.Is(err, cassandra.ErrStatementText) != program {
				t.Errorf("%v: %v, want ErrStatementText: %v", s, err, program)
			}
		}
	}
	f.wantRows("p")
}

func TestCheckFindsFutureTimestamps(t *testing.T) {
	f := newFixture(t, table("p int, c int, v int, s set<int>, st int STATIC"))
	j := f.journal(f.db)
	for c := range 200 {
		testutil.Must(f, f.db.Query(f.qualify(insert), c%20, c, 1).Exec())
	}
	if report, err := j.Check(t.Context()); err != nil || report.Err() != nil || strings.Contains(report.String(), "timestamp") {
		t.Fatal(report, err)
	}
	for i, update := range []string{"v = 1 WHERE p = 7 AND c = 187", "st = 1 WHERE p = 3", "s = s + {1} WHERE p = 5 AND c = 5"} {
		ahead := time.Now().Add(time.Duration(5+i) * time.Minute)
		f.exec(fmt.Sprintf("UPDATE ks.t USING TIMESTAMP %d SET %s", ahead.UnixMicro(), update))
		report, err := j.Check(t.Context())
		if err != nil || !strings.Contains(fmt.Sprint(report.Err()), ahead.UTC().Format(time.RFC3339)) {
			t.Errorf("after SET %s: %v, %v", update, report, err)
		}
	}
}

// A replay would store 'now' as another element or key.
func TestNowIsRefusedAtAnyDepth(t *testing.T) {
	f := newFixture(t, table("p int, c int, at timestamp, s set<timestamp>, byTime map<timestamp, text>, byText map<text, timestamp>"))
	w := f.own(openJournal(f, f.db), 1)
	for assignment, refused := range map[string]bool{
		"at = 'now'":                   true,
		"at = fromJson('\"now\"')":     true,
		"s = {0, 'NOW'}":               true,
		"s = s + {'now'}":              true,
		"byTime = {'now': 'a'}":        true,
		"byTime['now'] = 'a'":          true,
		"byTime = byTime - {'now'}":    true,
		"byText['a'] = 'now'":          true,
		"s = {0, '2020-01-01'}":        false,
		"byTime = byTime + {0: 'now'}": false,
		"byText['now'] = 0":            false,
		"byText = byText - {'now'}":    false,
	} {
		err := f.write(w, "UPDATE ks.t SET "+assignment+" WHERE p = 1 AND c = 0")
		if refused && !errors.Is(err, cassandra.ErrStatement) || !refused && err != nil {
			t.Errorf("%s: %v, want a refusal: %v", assignment, err, refused)
		}
	}
	if err := f.write(w, "INSERT INTO ks.t JSON ?", `{"p": 1, "c": 0, "s": ["now"]}`); !errors.Is(err, cassandra.ErrStatement) {
		t.Errorf("bound JSON: %v", err)
	}
	if err := f.write(w, `INSERT INTO ks.t JSON '{"p": 1, "c": 0, "AT": "now"}'`); !strings.Contains(fmt.Sprint(err), "must not use 'now'") {
		t.Errorf("literal JSON: %v", err)
	}
}
