//go:build linux

package outbox_test

import (
	"database/sql"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/examples/sql/outbox"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// begin adds rows in a transaction that it leaves open.
func begin(t *testing.T, db *sql.DB, key string, values ...string) *sql.Tx {
	t.Helper()
	tx, err := db.BeginTx(t.Context(), nil)
	testutil.Must(t, err)
	for _, value := range values {
		testutil.Must(t, outbox.Add(t.Context(), tx, key, []byte(value)))
	}
	return tx
}

func wantBatch(t *testing.T, db *sql.DB, published int64, want ...string) {
	t.Helper()
	number, records, err := outbox.Relay{DB: db}.NextBatch(t.Context(), published)
	testutil.Must(t, err)
	var got []string
	for _, r := range records {
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, want) || number != published+int64(min(len(want), 1)) {
		t.Fatalf("after batch %d comes batch %d with %.20q, want %.20q", published, number, got, want)
	}
}

func TestLateCommitIsNeitherLostNorAwaited(t *testing.T) {
	db, _ := newDatabase(t)
	late := begin(t, db, "a", "late")
	testutil.Must(t, begin(t, db, "b", "rolled back").Rollback())
	testutil.Must(t, begin(t, db, "b", "early").Commit())
	wantBatch(t, db, 0, "early")
	testutil.Must(t, late.Commit())
	wantBatch(t, db, 0, "early")
	wantBatch(t, db, 1, "late")
	wantBatch(t, db, 2)
	if n := count(t, db, "outbox"); n != 0 {
		t.Errorf("%d rows are left", n)
	}
}

// The second transaction has the lower transaction id, and asks for the key between the rows of the first.
func TestRowsOfAKeyFollowTheirCommits(t *testing.T) {
	db, _ := newDatabase(t)
	second := begin(t, db, "other", "0")
	first := begin(t, db, "a", "1")
	added := make(chan error, 1)
	go func() { added <- outbox.Add(t.Context(), second, "a", []byte("3")) }()
	testutil.Until(t, patience, "Add waits or returns", func() bool { return len(added)+count(t, db, "pg_locks WHERE NOT granted") > 0 })
	testutil.Must(t, outbox.Add(t.Context(), first, "a", []byte("2")))
	testutil.Must(t, errors.Join(first.Commit(), <-added, second.Commit()))
	wantBatch(t, db, 0, "0", "1", "2", "3")
}

func TestWrongCheckpointChangesNothing(t *testing.T) {
	db, _ := newDatabase(t)
	for published, value := range []string{"1", "2"} {
		testutil.Must(t, begin(t, db, "a", value).Commit())
		wantBatch(t, db, int64(published), value)
	}
	for _, wrong := range []int64{0, 3} {
		if _, _, err := (outbox.Relay{DB: db}).NextBatch(t.Context(), wrong); err == nil {
			t.Errorf("the checkpoint %d was accepted", wrong)
		}
	}
	_, err := db.Exec(outbox.Schema)
	testutil.Must(t, err)
	wantBatch(t, db, 1, "2")
}

func TestSizesAreLimited(t *testing.T) {
	db, _ := newDatabase(t)
	large := strings.Repeat("x", 899_999)
	testutil.Must(t, begin(t, db, "a", large, large, large, "small").Commit())
	wantBatch(t, db, 0, large, large)
	wantBatch(t, db, 1, large, "small")
	if outbox.Add(t.Context(), begin(t, db, ""), "aa", []byte(large)) == nil {
		t.Error("a row above the limit was accepted")
	}
}

func TestBatchIsDurableWithoutSynchronousCommit(t *testing.T) {
	db, _ := newDatabase(t)
	db.SetMaxOpenConns(1)
	_, err := db.Exec("SET synchronous_commit = off")
	testutil.Must(t, err)
	for published := range int64(5) {
		testutil.Must(t, begin(t, db, "a", "1").Commit())
		var written string
		testutil.Must(t, db.QueryRow("SELECT pg_current_wal_insert_lsn()::text").Scan(&written))
		wantBatch(t, db, published, "1")
		var flushed bool
		testutil.Must(t, db.QueryRow("SELECT pg_current_wal_flush_lsn() > $1::text::pg_lsn", written).Scan(&flushed))
		if !flushed {
			t.Fatal("a crash could undo the batch")
		}
	}
}

func TestBatchIsInTheNumericOrderOfItsIDs(t *testing.T) {
	db, _ := newDatabase(t)
	ids := strings.Fields("1 2 3 4 5 6 7 8 9 10 11")
	testutil.Must(t, begin(t, db, "a", ids...).Commit())
	wantBatch(t, db, 0, ids...)
	_, records, err := outbox.Relay{DB: db}.NextBatch(t.Context(), 0)
	testutil.Must(t, err)
	if header := records[10].Headers[0]; header.Key != "outbox-id" || string(header.Value) != "11" {
		t.Errorf("the last record has the header %s", header)
	}
}
