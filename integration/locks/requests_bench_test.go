//go:build linux

package locks_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// BenchmarkRequestsPerGrant counts all requests to Cassandra, including renewals, while 16 and then 160 processes share
// one lock.
//
//	go test ./locks -run '^$' -bench RequestsPerGrant -benchtime 1x
func BenchmarkRequestsPerGrant(b *testing.B) {
	servers := cassandraBackend(b)
	requests := new(requestCounter)
	config := gocql.NewCluster(servers.Nodes...)
	config.QueryObserver = requests
	config.BatchObserver = requests
	db, err := servers.connect(b.Context(), config)
	testutil.Must(b, err)
	defer db.Close()

	var few, many []float64
	var fewRounds, manyRounds []round
	for b.Loop() {
		r, perGrant := countRequests(b, db, requests, benchClients)
		fewRounds = append(fewRounds, r)
		few = append(few, perGrant)
		r, perGrant = countRequests(b, db, requests, 10*benchClients)
		manyRounds = append(manyRounds, r)
		many = append(many, perGrant)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(few), "requests/grant-16")
	b.ReportMetric(median(many), "requests/grant-160")
	b.ReportMetric(median(many)/median(few), "requests-160/16")
	b.ReportMetric(summarize(fewRounds).rate, "grants/s-16")
	b.ReportMetric(summarize(manyRounds).rate, "grants/s-160")
	b.ReportMetric(float64(summarize(manyRounds).spread), "turn-spread-160")
}

// countRequests plays a round with new processes, which share only the driver's connections.
func countRequests(b *testing.B, db *gocql.Session, requests *requestCounter, processes int) (_ round, perGrant float64) {
	const turns = 10 * benchClients
	var clients []locker
	for i := range processes {
		own, err := cassandra.New(b.Context(), db, cassandra.Config{Keyspace: keyspace, Owner: fmt.Sprint("client-", i)})
		testutil.Must(b, err)
		defer shutDown(own)
		clients = append(clients, lockerOf(own))
	}
	var marks []int64
	r := playRound(b, clients, turns, func() { marks = append(marks, requests.Load()) })
	return r, float64(marks[1]-marks[0]) / turns
}

type requestCounter struct{ atomic.Int64 }

func (c *requestCounter) ObserveQuery(context.Context, gocql.ObservedQuery) { c.Add(1) }
func (c *requestCounter) ObserveBatch(context.Context, gocql.ObservedBatch) { c.Add(1) }
