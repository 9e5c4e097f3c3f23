//go:build linux

package journal

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

var inboxSchema = []string{
	"CREATE TYPE ks.note (a text, b bigint, c bigint, d bigint)",
	"CREATE TABLE ks.inbox (team int, member int, folder text, notice text, motto text STATIC, tags set<int>, headers map<text, text>, " +
		"numbers frozen<list<bigint>>, note note, PRIMARY KEY (team, member, folder))",
	"CREATE TABLE ks.thread (team int, folder text, member int, n int, PRIMARY KEY (team, folder, member, n))",
}

// statement is a write whose text names its keyspace as "ks.".
type statement struct {
	text string
	args []any
}

func cql(text string, args ...any) statement { return statement{text, args} }

func (f *fixture) bound(s statement) cassandra.Statement {
	return cassandra.CQL(strings.ReplaceAll(s.text, "ks.", f.keyspace+"."), s.args...)
}

func upTo(n int) []int {
	numbers := make([]int, n)
	for i := range numbers {
		numbers[i] = i
	}
	return numbers
}

// listOf joins the results of a format for the numbers below n.
func listOf(format string, n int) string {
	var elements []string
	for i := range n {
		elements = append(elements, fmt.Sprintf(format, i))
	}
	return strings.Join(elements, ",")
}

func asArgs(numbers []int) (args []any) {
	for _, n := range numbers {
		args = append(args, n)
	}
	return args
}

func (f *fixture) writeWithin(w *cassandra.JournalWriter, stmts ...statement) (fence.Verdict, error) {
	ctx, cancel := context.WithTimeout(f.Context(), 2*time.Minute)
	defer cancel()
	var bound []cassandra.Statement
	for _, s := range stmts {
		bound = append(bound, f.bound(s))
	}
	return w.Write(ctx, bound...)
}

func (f *fixture) count(table string) (rows int) {
	iter := f.query("SELECT team FROM ks." + table).PageSize(500).Iter()
	for iter.Scan(nil) {
		rows++
	}
	testutil.Must(f, iter.Close())
	return rows
}

var (
	notice = strings.Repeat("x", 12_000)
	ones   = "[" + strings.Repeat("1,", 400_000) + "1]" // The server stores 12 bytes for each element.

	ourSize    = regexp.MustCompile(`about (\d+) bytes`)
	serverSize = regexp.MustCompile(`oversized mutation \((\d+)/`)
)

// The server's max_mutation_size is 4 MiB. Each statement is also sent through the plain driver, to compare the sizes.
func TestOversizedMutationIsRefusedBeforeTheCommit(t *testing.T) {
	f := newFixture(t, inboxSchema...)
	w := f.takeOver(f.journal(f.db, "inbox", "thread"), 1)
	const setNotice, members = "UPDATE ks.inbox SET notice = ? WHERE ", " WHERE team = 1 AND member IN ? AND folder = ''"
	var pairs [][]any
	for i := range 400 {
		pairs = append(pairs, []any{i, "a"})
	}
	for name, s := range map[string]statement{
		"bound list":         cql(setNotice+"team = ? AND member IN ? AND folder = ''", notice, 1, upTo(2000)),
		"barely too large":   cql("UPDATE ks.inbox SET notice = ?"+members, notice, upTo(350)),
		"literal list":       cql(setNotice+"team = 1 AND member IN ("+listOf("%d", 400)+") AND folder = ''", notice),
		"list of markers":    cql(setNotice+"team = 1 AND member IN (?"+strings.Repeat(",?", 399)+") AND folder = ''", append([]any{notice}, asArgs(upTo(400))...)...),
		"literal value":      cql("UPDATE ks.inbox SET notice = '"+notice+"'"+members, upTo(400)),
		"function":           cql("UPDATE ks.inbox SET notice = blobAsText(?)"+members, []byte(notice), upTo(400)),
		"two lists":          cql(setNotice+"team = 1 AND member IN ? AND folder IN ("+listOf("'%d'", 20)+")", notice, upTo(20)),
		"several partitions": cql(setNotice+"team IN (1, 2) AND member IN ? AND folder = ''", notice, upTo(400)),
		"literal tuples":     cql(setNotice+"team = 1 AND (member, folder) IN ("+listOf("(%d,'a')", 400)+")", notice),
		"bound tuples":       cql(setNotice+"team = 1 AND (member, folder) IN ?", notice, pairs),
		"long key":           cql("UPDATE ks.inbox SET notice = '' WHERE team = 1 AND member IN ? AND folder = ?", upTo(400), notice),
		"deleted rows":       cql("DELETE FROM ks.inbox WHERE team = 1 AND member IN ? AND folder = ?", upTo(400), notice),
		"deleted prefixes":   cql("DELETE FROM ks.thread WHERE team = 1 AND folder = ? AND member IN ?", notice, upTo(200)),
		"deleted ranges":     cql("DELETE FROM ks.thread WHERE team = 1 AND folder = ? AND member IN ? AND n > 5", notice, upTo(200)),
		"deleted map key":    cql("DELETE headers[?] FROM ks.inbox"+members, notice, upTo(400)),
		"subtracted keys":    cql("UPDATE ks.inbox SET headers = headers - ?"+members, []string{notice}, upTo(400)),
		"map entry":          cql("UPDATE ks.inbox SET headers['a'] = ?"+members, notice, upTo(400)),
		"field":              cql("UPDATE ks.inbox SET note.a = '"+notice+"'"+members, upTo(400)),
		"user-defined value": cql("UPDATE ks.inbox SET note = {a: ?, b: 1}"+members, notice, upTo(400)),
		"set with a TTL":     cql("UPDATE ks.inbox USING TTL 1000 SET tags = tags + ?"+members, upTo(1000), upTo(500)),
		"fromJson":           cql("UPDATE ks.inbox SET numbers = fromJson(?) WHERE team = 1 AND member = 1 AND folder = ''", ones),
		"INSERT JSON":        cql("INSERT INTO ks.inbox JSON ?", `{"team": 1, "member": 1, "folder": "a", "numbers": `+ones+"}"),
	} {
		verdict, err := f.writeWithin(w, cql(setNotice+"team = 0 AND member = 0 AND folder = ''", "a"), s)
		ours := ourSize.FindStringSubmatch(fmt.Sprint(err))
		if verdict != fence.NotApplied || !errors.Is(err, cassandra.ErrStatement) || errors.Is(err, cassandra.ErrStatementText) || ours == nil {
			t.Fatalf("%s: %v, %.300v", name, verdict, err)
		}
		if !testutil.Long(t) && name != "barely too large" {
			continue
		}
		refusal := f.query(s.text, s.args...).RetryPolicy(&gocql.SimpleRetryPolicy{}).Exec()
		if refusal == nil {
			t.Fatalf("%s: the server accepts the statement", name)
		}
		if theirs := serverSize.FindStringSubmatch(refusal.Error()); theirs != nil { // Older servers give no size.
			estimate, _ := strconv.ParseFloat(ours[1], 64)
			actual, _ := strconv.ParseFloat(theirs[1], 64)
			t.Logf("%s: the estimate is %.3f times the server's size", name, estimate/actual)
			if estimate < 0.99*actual || estimate > 1.25*actual {
				t.Errorf("%s: estimated %.0f bytes, but the server has %.0f", name, estimate, actual)
			}
		}
	}
	if rows := f.count("inbox"); rows > 0 {
		t.Errorf("%d rows were written", rows)
	}
	_, err := f.writeWithin(f.takeOver(f.journal(f.db, "inbox"), 2), cql("UPDATE ks.inbox SET notice = ?"+members, notice, upTo(320)))
	if testutil.Must(t, err); f.count("inbox") != 320 {
		t.Error("a write just below the limit is incomplete")
	}
}

func TestWriteBeyondTheCoordinatorsMemoryIsRefused(t *testing.T) {
	f := newFixture(t, inboxSchema...)
	w := f.takeOver(f.journal(f.db, "inbox"), 1)
	const update = "UPDATE ks.inbox SET notice = ? WHERE team IN ? AND member IN ? AND folder = ''"
	for name, stmts := range map[string][]statement{
		"many partitions": {cql(update, strings.Repeat(notice, 40), upTo(50_000), upTo(1))},
		"many rows":       {cql(update, "", upTo(5000), upTo(5000))},
		"many statements": slices.Repeat([]statement{cql("UPDATE ks.inbox SET notice = '"+notice+"' WHERE team = 1 AND member IN ? AND folder = ''", upTo(300))}, 500),
	} {
		if verdict, err := f.writeWithin(w, stmts...); verdict != fence.NotApplied || !errors.Is(err, cassandra.ErrStatement) {
			t.Fatalf("%s: %v, %.300v", name, verdict, err)
		}
	}
}

// Each case has its own keyspace. A slow replica can apply a write after a later TRUNCATE, and the next case would count those rows.
func TestHarmlessListsAreApplied(t *testing.T) {
	testutil.FullOnly(t)
	const setNotice = "UPDATE ks.inbox SET notice = ? WHERE "
	var oneTeam []statement
	for i := range 200 {
		oneTeam = append(oneTeam, cql("UPDATE ks.inbox SET notice = '"+notice+"' WHERE team = ? AND member IN (1, 2, 3) AND folder = ?", 1, fmt.Sprint(i)))
	}
	for _, c := range []struct {
		name  string
		rows  int
		stmts []statement
	}{
		{"long list", 100_000, []statement{cql(setNotice+"team = 1 AND member IN ? AND folder = ''", "hello", upTo(100_000))}},
		{"long deletion", 0, []statement{cql("DELETE FROM ks.inbox WHERE team = 1 AND member IN ? AND folder = ''", upTo(500)), cql("DELETE FROM ks.inbox WHERE team = 1")}},
		{"repeated element", 1, []statement{cql(setNotice+"team = 1 AND member IN ? AND folder = ''", notice, make([]int, 2000))}},
		{"empty list", 0, []statement{cql(setNotice+"team = 1 AND member IN ? AND folder = ''", notice, []int{})}},
		{"static column", 2000, []statement{cql("UPDATE ks.inbox SET motto = ?, notice = '' WHERE team = 1 AND member IN ? AND folder = ''", notice, upTo(2000))}},
		{"120 MB in many partitions", 10_000, []statement{cql(setNotice+"team IN ? AND member = 1 AND folder = ''", notice, upTo(10_000))}},
		{"100,000 partitions", 100_000, []statement{cql(setNotice+"team IN ? AND member = 1 AND folder = ''", "", upTo(100_000))}},
		{"literal partitions", 2000, []statement{cql(setNotice+"team IN ("+listOf("%d", 2000)+") AND member = ? AND folder = ''", notice, 1)}},
		{"markers for partitions", 1001, []statement{cql(setNotice+"team IN (?"+strings.Repeat(",?", 1000)+") AND member = ? AND folder = ''",
			slices.Concat([]any{notice}, asArgs(upTo(1001)), []any{1})...)}},
		{"partitions and tuples", 900, []statement{cql(setNotice+"team IN (1, 2, 3) AND (member, folder) IN ("+listOf("(%d,'a')", 300)+")", notice)}},
		{"many statements on one partition", 600, oneTeam},
	} {
		f := newFixture(t, inboxSchema...)
		w := f.takeOver(f.journal(f.db, "inbox"), 1)
		began := time.Now()
		if verdict, err := f.writeWithin(w, c.stmts...); err != nil {
			t.Fatalf("%s: %v, %.300v", c.name, verdict, err)
		}
		t.Logf("%s: %v", c.name, time.Since(began).Round(time.Millisecond))
		if rows := f.count("inbox"); rows != c.rows {
			t.Errorf("%s: %d rows, want %d", c.name, rows, c.rows)
		}
	}
}

// A fence stores nothing before the server has accepted the write, so the server's own refusal is enough.
func TestFenceSurvivesWritesThatTheServerExpands(t *testing.T) {
	testutil.FullOnly(t)
	f := newFixture(t, inboxSchema...)
	f.exec(cassandra.AddColumns(f.keyspace, "inbox"))
	fenced, err := cassandra.NewFence(t.Context(), f.db, cassandra.FenceConfig{Keyspace: f.keyspace, Table: "inbox", RequestTimeout: 10 * time.Second})
	testutil.Must(t, err)
	w, err := fenced.TakeOverAs(t.Context(), stamp(1), 1)
	testutil.Must(t, err)
	const row = " WHERE team = ? AND member = ? AND folder = ?"
	var literals []cassandra.Statement
	for i := range 5000 {
		literals = append(literals, cassandra.CQL("UPDATE inbox SET notice = '"+notice[:900]+"'"+row, 1, i, ""))
	}
	for name, stmts := range map[string][]cassandra.Statement{
		"IN":       {cassandra.CQL("UPDATE inbox SET notice = ? WHERE team = 1 AND member IN ? AND folder = ''", notice, upTo(2000))},
		"fromJson": {cassandra.CQL("UPDATE inbox SET numbers = fromJson(?)"+row, ones, 1, 1, "")},
		"literals": literals,
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		verdict, err := w.Write(ctx, stmts...)
		cancel()
		if verdict != fence.NotApplied || !errors.Is(err, cassandra.ErrStatement) {
			t.Errorf("%s: %v, %.400v", name, verdict, err)
		}
		_, err = w.Write(t.Context(), cassandra.CQL("UPDATE inbox SET notice = ''"+row, 1, 1, ""))
		testutil.Must(t, err)
	}
}
