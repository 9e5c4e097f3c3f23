//go:build linux

package journal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// A handler writes each order under its own lock, and its client hangs up at a random moment of the write. No order is locked again.
func TestHangUpLeavesNoCommittedWriteInvisible(t *testing.T) {
	f := newFixture(t, "CREATE TABLE ks.orders (id text PRIMARY KEY, state text)", "CREATE TABLE ks.shipments (id text PRIMARY KEY, state text)")
	config := gocql.NewCluster(f.cluster.Addresses()...)
	config.Logger = log.New(io.Discard, "", 0)
	db, err := cassandra.Open(t.Context(), config, cassandra.Config{Keyspace: f.keyspace, Owner: "web", AllowSingleReplica: true, Hooks: ownership.Hooks{}})
	testutil.Must(t, err)
	defer db.Close(t.Context())
	j, err := db.Journal(t.Context(), "orders", "shipments")
	testutil.Must(t, err)

	ship := func(order string, hangUpAfter time.Duration) (verdict fence.Verdict, took time.Duration, writeErr error) {
		request, hangUp := context.WithCancel(t.Context())
		defer hangUp()
		_, err := ownership.WithLock(request, db, order, 0, func(ctx context.Context, tenure *ownership.Tenure) error {
			w, err := j.TakeOver(ctx, tenure, tenure.Resource())
			if err != nil {
				return err
			}
			began := time.Now()
			defer time.AfterFunc(hangUpAfter, hangUp).Stop()
			verdict, writeErr = w.Write(ctx,
				cassandra.CQL("UPDATE orders SET state = 'shipped' WHERE id = ?", order),
				cassandra.CQL("UPDATE shipments SET state = 'new' WHERE id = ?", order))
			took = time.Since(began)
			return nil
		})
		testutil.Must(t, err)
		return verdict, took, writeErr
	}
	wanted := 20
	if testutil.Long(t) {
		wanted = 175
	}
	random := rand.New(rand.NewPCG(testutil.Seed(t, 1), 0))
	verdicts := map[string]fence.Verdict{}
	usual := 10 * time.Millisecond
	for i := 0; len(verdicts) < wanted; i++ {
		order := fmt.Sprint("order/", i)
		verdict, took, err := ship(order, time.Duration(random.Int64N(2*int64(usual))))
		switch {
		case err == nil:
			usual = took
		case !errors.Is(err, context.Canceled) && !errors.Is(err, cassandra.ErrNotVisible):
			t.Fatal(verdict, err)
		case verdict == fence.NotApplied:
			usual += usual / 10
		default:
			verdicts[order] = verdict
		}
	}
	testutil.Must(t, db.Close(t.Context()))

	admin, err := cassandra.NewJournalAdmin(t.Context(), f.db, cassandra.JournalConfig{Keyspace: f.keyspace})
	testutil.Must(t, err)
	committed, pending := 0, 0
	for order, verdict := range verdicts {
		status, err := admin.Status(t.Context(), order)
		testutil.Must(t, err)
		var inOrders, inShipments int
		testutil.Must(t, f.query("SELECT count(*) FROM ks.orders WHERE id = ?", order).Scan(&inOrders))
		testutil.Must(t, f.query("SELECT count(*) FROM ks.shipments WHERE id = ?", order).Scan(&inShipments))
		want := 0
		if status.Entry > 0 || verdict == fence.Accepted {
			want = 1
		}
		committed += want
		if status.Pending || inOrders != want || inShipments != want {
			pending++
		}
	}
	t.Logf("of %d interrupted writes, %d were committed", len(verdicts), committed)
	if pending > 0 {
		t.Errorf("%d writes are unfinished", pending)
	}
}
