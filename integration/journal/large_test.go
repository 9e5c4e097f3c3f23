//go:build linux

package journal

import (
	"testing"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

// The bytes of a large entry are stored outside Paxos. Whatever came before or after it, the last committed entry is replayed.
func TestStagedEntryIsReplayed(t *testing.T) {
	f := newFixture(t, "CREATE TABLE ks.t (k int PRIMARY KEY, round int, v blob)")
	j := f.journal(f.db, "t")
	write := func(w *cassandra.JournalWriter, round, size int) (fence.Verdict, error) {
		return w.Write(t.Context(), cassandra.CQL("INSERT INTO t (k, round, v) VALUES (0, ?, ?)", round, make([]byte, size)))
	}
	const small, large = 10, 200 << 10
	token, round := 1, 0
	w := f.takeOver(j, token)
	for _, sizes := range [][]int{{large}, {small, large}, {large, large}, {large, small}} {
		old := w
		for _, size := range sizes {
			round++
			_, err := write(w, round, size)
			testutil.Must(f, err)
		}
		var entryTime, idTime int64
		testutil.Must(f, f.query("SELECT writetime(entry), writetime(entry_id) FROM ks.tenure_journal WHERE journal = 'r' AND item = 'entry'").Scan(&entryTime, &idTime))
		if staged := entryTime < idTime; staged != (sizes[len(sizes)-1] == large) {
			t.Errorf("sizes %v: the last entry was staged: %v", sizes, staged)
		}

		// The next owner commits an entry, and then the former owner tries to.
		token++
		round++
		_, err := write(f.takeOver(j, token), round, sizes[0])
		testutil.Must(f, err)
		if verdict, err := write(old, -1, large); verdict != fence.Stale {
			t.Fatalf("the former owner got %v, %v", verdict, err)
		}
		f.exec("TRUNCATE ks.t")
		f.unmark()
		token++
		w = f.takeOver(j, token)
		var replayed int
		if testutil.Must(f, f.query("SELECT round FROM ks.t WHERE k = 0").Scan(&replayed)); replayed != round {
			t.Errorf("sizes %v: round %d was replayed, want %d", sizes, replayed, round)
		}
	}
}
