//go:build linux

package journal

import (
	"context"
	"fmt"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// A node that is still opening a table acknowledges writes and discards them. The owners retry without a pause, so that
// their first writes to the new table arrive in that state.
func TestWritesToNewTableAreStored(t *testing.T) {
	cluster.FullOnly(t)
	const create = "CREATE TABLE ks.t (k text PRIMARY KEY)"
	f := newFixture(t, create)
	j := f.journal(f.db, "t")
	for round := range 10 {
		f.exec("DROP TABLE ks.t")
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		const owners, rows = 12, 5
		var running sync.WaitGroup
		for owner := range owners {
			w, err := j.TakeOverAs(ctx, stamp(round+1), fmt.Sprint(owner))
			testutil.Must(f, err)
			running.Go(func() {
				for row := 0; row < rows && ctx.Err() == nil; {
					_, err := w.Write(ctx, cassandra.CQL("INSERT INTO t (k) VALUES (?)", fmt.Sprint(owner, "/", row)))
					if err == nil { // it fails while the table is missing
						row++
					}
				}
			})
		}
		f.exec(create)
		running.Wait()
		testutil.Must(f, ctx.Err())
		cancel()
		var stored int
		testutil.Must(f, f.query("SELECT count(*) FROM ks.t").Scan(&stored))
		if stored != owners*rows {
			t.Errorf("round %d: %d of %d accepted rows are stored", round, stored, owners*rows)
		}
	}
	// A row is lost only if two replicas discard it, which is much rarer.
	discarded := regexp.MustCompile(`mutate non-existant table \S+ \(` + f.keyspace)
	for i, node := range f.cluster.Nodes() {
		if n := len(discarded.FindAllString(node.Log(100_000), -1)); n > 0 {
			t.Errorf("node %d discarded %d writes", i, n)
		}
	}
}
