//go:build linux

package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// Each finished order has left a released lock and a journal.
func TestCommandsAfterManyOrders(t *testing.T) {
	cluster.FullOnly(t)
	const leaders = 8
	hosts := cluster.Cassandra{Nodes: 1}.ForTest(t).Addresses()
	cfg := cassandra.Config{
		Keyspace: fmt.Sprint("orders", time.Now().UnixMilli()), Owner: "web", AllowSingleReplica: true,
		Timing: ownership.Timing{TTL: time.Minute}, Hooks: ownership.Hooks{},
	}
	link := newRelay(t, "cassandra", hosts)
	tenure := command{"--cassandra", link.hosts, "--keyspace", cfg.Keyspace, "--allow-single-replica"}
	testutil.Must(t, tenure.start(t, "schema", "apply", "--journal").result())
	config := gocql.NewCluster(hosts...)
	config.Timeout = time.Minute
	db, err := cassandra.Connect(t.Context(), config, cfg)
	testutil.Must(t, err)
	defer db.Close()
	own, err := cassandra.New(t.Context(), db, cfg)
	testutil.Must(t, err)
	defer own.Close(t.Context())
	for i := range leaders {
		_, err := own.Acquire(t.Context(), fmt.Sprint("leader-", i))
		testutil.Must(t, err)
	}
	child.WorkTree.Tenure(t) // Its build must not count.

	stored := 0
	for _, orders := range []int{5000, 50_000} {
		storeOrders(t, db, cfg.Keyspace, stored, orders)
		stored = orders
		for _, c := range []struct {
			args, text string
			want       int
		}{
			{"status", "leader-", leaders},
			{"status --json", `"kind":"journal"`, orders},
			{"status journal", "order/", orders},
			{"doctor", "unknown", 0},
			{"list", "leader-", leaders},
		} {
			link.requests.Store(0)
			began := time.Now()
			p := tenure.start(t, strings.Fields(c.args)...)
			err := p.Wait()
			requests := int(link.requests.Load())
			got := strings.Count(p.output(), c.text)
			t.Logf("%d orders: %s sent %d requests in %v", orders, c.args, requests, time.Since(began).Round(time.Millisecond))
			if err != nil || got != c.want || requests > 200+orders/100 {
				t.Errorf("%d orders: %s ended with %v, and printed %q %d times, want %d:\n%.600s", orders, c.args, err, c.text, got, c.want, p.output())
			}
		}
	}
}

// storeOrders writes the rows of finished orders directly, which is much quicker than to lock each.
func storeOrders(t *testing.T, db *gocql.Session, keyspace string, from, to int) {
	var names []string
	for i := from; i < to; i++ {
		names = append(names, fmt.Sprint("order/", i))
	}
	lock := "INSERT INTO " + keyspace + ".tenure_ownership (bucket, resource, fence, held, owner, session, attempt) VALUES (?, ?, 1, 0, '', ?, ?)"
	journal := "INSERT INTO " + keyspace + ".tenure_journal (journal, item, entry_id, entry, fence) VALUES (?, ?, ?, ?, 1)"
	id := time.Now().Add(-time.Hour).UnixMicro()
	for chunk := range slices.Chunk(names, 50) {
		batch := db.NewBatch(gocql.UnloggedBatch)
		for _, name := range chunk {
			batch.Query(lock, name, name, gocql.UUID{}, gocql.UUID{})
			batch.Query(journal, name, "entry", id, make([]byte, 200))
			batch.Query(journal, name, "applied", id, []byte{})
		}
		testutil.Must(t, db.ExecuteBatch(batch))
	}
}
