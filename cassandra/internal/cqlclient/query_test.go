package cqlclient

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

type batchCounter struct{ atomic.Int64 }

func (c *batchCounter) ObserveBatch(context.Context, gocql.ObservedBatch) { c.Add(1) }

func TestPrepareShowsTheUsersObserverNoBatch(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		batches := new(batchCounter)
		cluster := cqlfake.Start(t, cqlfake.Options{}).ClusterConfig()
		cluster.BatchObserver = batches
		session, err := cluster.CreateSession()
		testutil.Must(t, err)
		defer session.Close()

		prepared, err := New(session, gocql.Serial).Prepare(t.Context(), Route{}, "SELECT data_center FROM system.local WHERE key = ?")
		if err != nil || len(prepared.Markers) != 1 {
			t.Fatalf("Prepare returned %v, %v", prepared, err)
		}
		if n := batches.Load(); n != 0 {
			t.Errorf("the observer saw %d batches, although none was sent", n)
		}
	})
}
