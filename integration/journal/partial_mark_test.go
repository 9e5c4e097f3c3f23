//go:build linux

package journal

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

// The mark of a journal's last entry has timed out, and has reached only one replica. The second owner sees it there, and stages
// an entry that it never commits. The third owner reads the other two replicas.
func TestMarkOnOneReplicaBlocksNoJournal(t *testing.T) {
	cluster.FullOnly(t)
	f := newFixture(t, "CREATE TABLE ks.t (k int PRIMARY KEY, v blob)")
	if len(f.cluster.Nodes()) < 3 {
		t.Skip("left out: the test needs three nodes that it can freeze")
	}
	// The replica with the mark depends on the journal's name, so some of these names have it on each node.
	var names []string
	for i := range 24 {
		names = append(names, fmt.Sprint("journal ", i))
	}
	f.storeEntriesWithPartialMarks(names)
	j, err := cassandra.NewJournal(t.Context(), f.db, cassandra.JournalConfig{Keyspace: f.keyspace, Tables: []string{"t"}, Retention: time.Hour})
	testutil.Must(t, err)

	large := cassandra.CQL("INSERT INTO t (k, v) VALUES (0, ?)", make([]byte, 200<<10))
	duplicate := cassandra.Operation{ID: "recorded", Statements: []cassandra.Statement{large}}
	f.withoutNode(0, names, func(name string) {
		w, err := j.TakeOverAs(t.Context(), stamp(2), name)
		if err != nil {
			t.Errorf("the second owner: %v", err)
			return
		}
		if verdict, err := w.Do(t.Context(), duplicate); verdict != fence.Duplicate {
			t.Errorf("%s: a recorded operation returned %v, %v", name, verdict, err)
		}
	})
	f.withoutNode(1, names, func(name string) {
		if _, err := j.TakeOverAs(t.Context(), stamp(3), name); err != nil {
			t.Errorf("the third owner: %v", err)
		}
	})
}

// storeEntriesWithPartialMarks gives each journal an entry and the operation id "recorded" on all replicas, and that entry's mark on one.
func (f *fixture) storeEntriesWithPartialMarks(names []string) {
	w := f.takeOver(f.journal(f.db, "t"), 1)
	_, err := w.Write(f.Context(), cassandra.CQL("INSERT INTO t (k) VALUES (0)"))
	testutil.Must(f, err)
	var id int64
	var entry []byte
	err = f.query("SELECT entry_id, entry FROM ks.tenure_journal WHERE journal = 'r' AND item = 'entry'").Scan(&id, &entry)
	testutil.Must(f, err)

	const replicate = "ALTER KEYSPACE %s WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': %d}"
	f.exec(fmt.Sprintf(replicate, f.keyspace, 1))
	for _, name := range names {
		f.exec("UPDATE ks.tenure_journal USING TIMESTAMP ? SET entry_id = ? WHERE journal = ? AND item = 'applied'", id, id, name)
	}
	f.exec(fmt.Sprintf(replicate, f.keyspace, 3))
	for _, name := range names {
		const cql = `BEGIN UNLOGGED BATCH USING TIMESTAMP ?
			UPDATE ks.tenure_journal SET entry_id = ?, entry = ? WHERE journal = ? AND item = 'entry';
			UPDATE ks.tenure_journal SET op_token = 1, op_batch = uuid() WHERE journal = ? AND item = 'op/recorded';
			APPLY BATCH`
		err := f.query(cql, id, id, entry, name, name).Consistency(gocql.All).Exec()
		testutil.Must(f, err)
	}
}

// withoutNode freezes a node, and meanwhile calls use for all names at once.
func (f *fixture) withoutNode(index int, names []string, use func(name string)) {
	node := f.cluster.Node(index)
	testutil.Must(f, node.Freeze())
	var calls sync.WaitGroup
	for _, name := range names {
		calls.Go(func() { use(name) })
	}
	calls.Wait()
	testutil.Must(f, node.Thaw())
	testutil.Must(f, f.cluster.Heal(f.Context()))
}
