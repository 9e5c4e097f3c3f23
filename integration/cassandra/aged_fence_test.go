package cassandra_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

const (
	fenceColumns     = "fence bigint STATIC, fence_seq bigint STATIC, fence_batch uuid STATIC"
	operationColumns = "op_token bigint, op_batch uuid"
)

// agedLedger is a layout in which the operation ids precede the data.
type agedLedger struct {
	table        string
	columns, key string // of the clustering key
	order        string
	operationKey func(id string) []any
	account      string // the clustering key of a data row
	zero         string // the clustering key of the row that the fence probes
}

var agedLedgers = []agedLedger{
	{"ascending", "account text", "account", "account ASC", nil, "'user-1'", "''"},
	{"descending", "account text", "account", "account DESC", nil, "'alice'", "''"},
	{"custom_ascending", "kind int, name text", "kind, name", "kind ASC, name ASC", func(id string) []any { return []any{-1, id} }, "1, 'alice'", "0, ''"},
	{"custom_descending", "kind int, name text", "kind, name", "kind DESC, name DESC", func(id string) []any { return []any{2, id} }, "1, 'alice'", "0, ''"},
}

func (s aged) testFence() {
	for _, l := range agedLedgers {
		s.createTable(fmt.Sprintf("%s (shard text, %s, balance bigint, total bigint STATIC, %s, %s, PRIMARY KEY (shard, %s)) WITH CLUSTERING ORDER BY (%s)",
			l.table, l.columns, fenceColumns, operationColumns, l.key, l.order))
		s.expireOperations(l)
	}
	s.awaitExpiry()
	for _, l := range agedLedgers {
		s.run(l.table, func(s aged) { s.testLedger(l) })
	}
	s.run("manual", aged.testManualReads)
}

// testManualReads runs the manual's statements for a table with operation ids, after testLedger.
func (s aged) testManualReads() {
	for _, read := range []struct {
		cql, column string
		want        int64
	}{
		{"SELECT account, balance FROM app.ascending WHERE shard = 'a' AND account < 'op/'", "balance", 7},
		{"SELECT account, balance FROM app.ascending WHERE shard = 'a' AND account >= 'op0'", "balance", 3},
		{"UPDATE app.ascending SET fence = -1 WHERE shard = 'a' AND account = '' " +
			"IF fence = -1 AND fence_seq = -1 AND fence_batch = null AND op_batch != ffffffff-ffff-ffff-ffff-ffffffffffff", "fence", 4},
	} {
		row := map[string]any{}
		if err := s.admin.Query(read.cql).NoSkipMetadata().MapScan(row); err != nil || row[read.column] != read.want {
			s.Errorf("%s: %v, %v", read.cql, row, err)
		}
	}
}

func (s aged) createTable(definition string) {
	s.Helper()
	testutil.Must(s, s.db.ChangeSchema(s.Context(), "CREATE TABLE IF NOT EXISTS app."+definition))
}

// expireOperations writes the rows that Writer.Do writes in every release.
func (s aged) expireOperations(l agedLedger) {
	values := numbered("op/")
	if l.operationKey != nil {
		values = func(i int) []any { return l.operationKey(fmt.Sprint(i)) }
	}
	markers := strings.Repeat("?, ", len(values(0)))
	s.repeat(deadRows, fmt.Sprintf("INSERT INTO app.%s (shard, %s, op_token, op_batch) VALUES ('a', %s 1, uuid()) USING TTL 1", l.table, l.key, markers), values)
}

func (s aged) testLedger(l agedLedger) {
	s.wantTombstoneFailure("SELECT fence FROM app." + l.table + " WHERE shard = 'a' LIMIT 1")
	insert := func(row string, balance int, condition string) cassandra.Statement {
		return cassandra.CQL(fmt.Sprintf("INSERT INTO %s (shard, %s, balance) VALUES ('a', %s, ?) %s", l.table, l.key, row, condition), balance)
	}
	addToTotal := cassandra.CQL("UPDATE " + l.table + " SET total = 1 WHERE shard = 'a' IF total = null")
	withIDs := s.fence(cassandra.FenceConfig{Table: l.table, Retention: time.Hour, OperationKey: l.operationKey})

	first := s.takeOver(withIDs, 1)
	s.write(first, fence.Accepted, nil, insert(l.account, 1, ""))
	s.write(first, fence.Accepted, nil, addToTotal)
	s.write(first, fence.NotApplied, cassandra.ErrCondition, addToTotal)

	second := s.takeOver(withIDs, 2)
	s.write(first, fence.Stale, fence.ErrStale, insert(l.account, -1, ""))
	if _, err := withIDs.TakeOverAs(s.Context(), stamp(1), "a"); !errors.Is(err, fence.ErrStale) {
		s.Errorf("a takeover with a lower token: %v", err)
	}
	s.takeOver(withIDs, 2)
	s.write(second, fence.NotApplied, cassandra.ErrRival, insert(l.account, -1, ""))

	withoutIDs := s.takeOver(s.fence(cassandra.FenceConfig{Table: l.table}), 3)
	s.write(withoutIDs, fence.Accepted, nil, insert(l.account, 2, ""))
	s.write(withoutIDs, fence.Accepted, nil, insert(l.zero, 7, "IF NOT EXISTS")) // The fence has not created that row.
	s.write(withoutIDs, fence.NotApplied, cassandra.ErrCondition, insert(l.zero, -1, "IF NOT EXISTS"))

	last := s.takeOver(withIDs, 4)
	for _, want := range []fence.Verdict{fence.Accepted, fence.Duplicate} { // This id has expired.
		if v, err := last.Do(s.Context(), cassandra.Operation{ID: "0", Statements: []cassandra.Statement{insert(l.account, 3, "")}}); v != want {
			s.Errorf("Do: %v, %v; want %v", v, err, want)
		}
	}
	for row, want := range map[string]int{l.account: 3, l.zero: 7} {
		var balance, token int
		read := fmt.Sprintf("SELECT balance, fence FROM %s WHERE shard = 'a' AND (%s) = (%s)", l.table, l.key, row)
		if err := last.Query(s.Context(), read).Scan(&balance, &token); err != nil || balance != want || token != 4 {
			s.Errorf("row %s has the balance %d and the token %d: %v", row, balance, token, err)
		}
	}
}

func (s aged) fence(cfg cassandra.FenceConfig) *cassandra.Fence {
	s.Helper()
	f, err := s.db.FenceWith(s.Context(), cfg)
	testutil.Must(s, err)
	return f
}

func (s aged) takeOver(f *cassandra.Fence, token ownership.Token) *cassandra.Writer {
	s.Helper()
	w, err := f.TakeOverAs(s.Context(), stamp(token), "a")
	testutil.Must(s, err)
	return w
}

func (s aged) write(w *cassandra.Writer, want fence.Verdict, wantErr error, stmt cassandra.Statement) {
	s.Helper()
	if v, err := w.Write(s.Context(), stmt); v != want || !errors.Is(err, wantErr) {
		s.Fatalf("%v, %v; want %v, %v", v, err, want, wantErr)
	}
}

// testKeyTypes has every type of clustering column in one table. Its tombstones are the user's.
func (s aged) testKeyTypes() {
	s.exec("CREATE TYPE app.point (x int, y int)")
	types := []string{
		"int", "ascii", "text", "blob", "boolean", "tinyint", "smallint", "bigint", "varint", "float", "double", "decimal", "date", "time",
		"timestamp", "inet", "uuid", "timeuuid", "frozen<list<int>>", "frozen<set<text>>", "frozen<map<int, int>>", "frozen<point>",
	}
	var columns, key []string
	for i, t := range types {
		key = append(key, fmt.Sprint("c", i))
		columns = append(columns, key[i]+" "+t)
	}
	s.createTable(fmt.Sprintf("types (shard text, %s, total bigint STATIC, %s, %s, PRIMARY KEY (shard, %s))",
		strings.Join(columns, ", "), fenceColumns, operationColumns, strings.Join(key, ", ")))
	s.repeat(tombstoneThreshold, "DELETE FROM app.types WHERE shard = 'a' AND c0 = ?", func(i int) []any { return []any{i} })
	s.wantTombstoneFailure("SELECT fence FROM app.types WHERE shard = 'a' LIMIT 1")
	f := s.fence(cassandra.FenceConfig{Table: "types"})
	s.takeOver(f, 1)
	s.write(s.takeOver(f, 2), fence.Accepted, nil, cassandra.CQL("UPDATE types SET total = 1 WHERE shard = 'a'"))
}

// testOperationColumnsChange applies the remedy of ErrTombstones to a running fence, and later undoes it.
func (s aged) testOperationColumnsChange() {
	s.createTable("events (shard text, n int, " + fenceColumns + ", PRIMARY KEY (shard, n))")
	s.repeat(deadRows, "DELETE FROM app.events WHERE shard = 'a' AND n = ?", func(i int) []any { return []any{i} })
	f := s.fence(cassandra.FenceConfig{Table: "events"})
	_, err := f.TakeOverAs(s.Context(), stamp(1), "a")
	contains(s, err, cassandra.ErrTombstones.Error(), "AddOperationColumns")

	s.exec(cassandra.AddOperationColumns("app", "events"))
	w := s.takeOver(f, 2)
	insertFirst := cassandra.CQL("INSERT INTO events (shard, n) VALUES ('a', -1)")
	s.write(w, fence.Accepted, nil, insertFirst)

	s.exec("ALTER TABLE app.events DROP (op_token, op_batch)")
	s.write(w, fence.Accepted, nil, insertFirst)
}

func (s aged) journal() *cassandra.Journal {
	s.Helper()
	s.createTable("item (shard text, n int, PRIMARY KEY (shard, n))")
	j, err := s.db.JournalWith(s.Context(), cassandra.JournalConfig{Tables: []string{"item"}, Retention: time.Hour})
	testutil.Must(s, err)
	return j
}

func (s aged) journalAdmin() *cassandra.JournalAdmin {
	s.Helper()
	admin, err := cassandra.NewJournalAdmin(s.Context(), s.db.Session(), cassandra.JournalConfig{Keyspace: "app"})
	testutil.Must(s, err)
	return admin
}

func (s aged) testJournal() {
	j := s.journal()
	do := func(token ownership.Token, id string, want fence.Verdict) *cassandra.JournalWriter {
		s.Helper()
		w, err := j.TakeOverAs(s.Context(), stamp(token), "old")
		testutil.Must(s, err)
		insert := cassandra.CQL("INSERT INTO item (shard, n) VALUES ('old', 1)")
		if v, err := w.Do(s.Context(), cassandra.Operation{ID: id, Statements: []cassandra.Statement{insert}}); v != want {
			s.Fatalf("Do: %v, %v; want %v", v, err, want)
		}
		return w
	}
	do(1, "live", fence.Accepted)
	s.repeat(deadRows, "INSERT INTO app.tenure_journal (journal, item, op_token, op_batch) VALUES ('old', ?, 1, uuid()) USING TTL 1", numbered("op/"))
	s.awaitExpiry()
	s.wantTombstoneFailure("SELECT * FROM app.tenure_journal")

	do(2, "live", fence.Duplicate)
	_, err := do(3, "0", fence.Accepted).WriteCheckpoint(s.Context(), "42")
	testutil.Must(s, err)
	status, err := s.journalAdmin().Status(s.Context(), "old")
	if err != nil || status.Token != 3 || status.Checkpoint != "42" || status.Pending {
		s.Errorf("Status: %+v, %v", status, err)
	}
	if names, err := s.journalAdmin().Names(s.Context()); !slices.Contains(names, "old") {
		s.Errorf("Names: %v, %v", names, err)
	}

	var token ownership.Token // The manual has these queries.
	err = s.admin.Query("SELECT DISTINCT journal, fence FROM app.tenure_journal").Scan(new(string), &token)
	if err != nil || token != 3 {
		s.Errorf("the highest token is %d: %v", token, err)
	}
	var checkpoint string
	err = s.admin.Query("SELECT journal, checkpoint FROM app.tenure_journal WHERE item = 'entry' ALLOW FILTERING").Scan(new(string), &checkpoint)
	if err != nil || checkpoint != "42" {
		s.Errorf("the checkpoint is %q: %v", checkpoint, err)
	}
}

func (s aged) testJournalPages() {
	j := s.journal()
	rows := 3 * maxPageSize
	s.repeat(rows, "INSERT INTO app.item (shard, n) VALUES ('pages', ?)", func(i int) []any { return []any{i} })
	w, err := j.TakeOverAs(s.Context(), stamp(1), "pages")
	testutil.Must(s, err)
	iter := w.Query(s.Context(), "SELECT n FROM item WHERE shard = 'pages'").Iter()
	firstPage := iter.NumRows()
	all, err := iter.SliceMap()
	if err != nil || firstPage != maxPageSize || len(all) != rows {
		s.Errorf("read %d of %d rows, %d of them in the first page: %v", len(all), rows, firstPage, err)
	}
	report, err := j.Check(s.Context())
	if err != nil || strings.Contains(strings.Join(report.Unchecked, " "), "write timestamps") {
		s.Errorf("Check: %v, %v", report.Unchecked, err)
	}

	s.repeat(rows, "UPDATE app.tenure_journal SET fence = 1, fence_seq = 0 WHERE journal = ?", numbered("idle-"))
	names, err := s.journalAdmin().Names(s.Context())
	idle := slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, "idle-") })
	if err != nil || len(idle) != rows {
		s.Errorf("Names has %d of %d journals: %v", len(idle), rows, err)
	}
}
