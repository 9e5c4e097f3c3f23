//go:build linux

package journal

import (
	"fmt"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// The first scan comes after 10 to 15 minutes. The journals fill several of its pages.
func TestScanFinishesTheEntriesOfCrashedOwners(t *testing.T) {
	testutil.Soak(t)
	f := newFixture(t, "CREATE TABLE ks.orders (team int PRIMARY KEY)", "CREATE TABLE ks.other (team int PRIMARY KEY)")
	crashed, err := connect(f.cluster.Addresses(), f.keyspace, nil)
	testutil.Must(t, err)
	j, err := cassandra.NewJournal(t.Context(), crashed, cassandra.JournalConfig{Keyspace: f.keyspace, Tables: []string{"orders", "other"}, Retention: time.Hour})
	testutil.Must(t, err)
	const journals, foreign = 900, 0
	for i := range journals {
		name := fmt.Sprint(i)
		w, err := j.TakeOverAs(t.Context(), stamp(1), name)
		testutil.Must(t, err)
		op := cassandra.Operation{ID: "id", Statements: []cassandra.Statement{cassandra.CQL("INSERT INTO orders (team) VALUES (?)", i)}}
		if i == foreign {
			op.Statements = append(op.Statements, cassandra.CQL("INSERT INTO other (team) VALUES (?)", i))
		}
		_, err = w.Do(t.Context(), op)
		testutil.Must(t, err)
		if i%3 == 0 {
			var id int64
			testutil.Must(t, f.query("SELECT entry_id FROM ks.tenure_journal WHERE journal = ? AND item = 'entry'", name).Scan(&id))
			f.exec("DELETE FROM ks.tenure_journal USING TIMESTAMP ? WHERE journal = ? AND item = 'applied'", id, name)
		}
	}
	crashed.Close()
	f.exec("TRUNCATE ks.orders")

	f.journal(f.db, "orders")
	testutil.Until(t, 20*time.Minute, "the scan is recorded", func() bool {
		time.Sleep(5 * time.Second)
		var records int
		testutil.Must(t, f.query("SELECT count(*) FROM ks.tenure_journal WHERE item > 'scan/' ALLOW FILTERING").Scan(&records))
		return records == 1
	})
	if rows := f.count("orders"); rows != journals/3-1 {
		t.Errorf("%d entries were applied, want %d", rows, journals/3-1)
	}
	admin, err := cassandra.NewJournalAdmin(t.Context(), f.db, cassandra.JournalConfig{Keyspace: f.keyspace})
	testutil.Must(t, err)
	if status, err := admin.Status(t.Context(), fmt.Sprint(foreign)); err != nil || !status.Pending || status.Blocked != "" {
		t.Errorf("the entry on another table is %+v, %v", status, err)
	}
}
