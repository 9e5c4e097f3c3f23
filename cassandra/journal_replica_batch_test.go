package cassandra

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/ownership/fence"
)

const manyKeys = 2 * maxJournalRequests

func TestJournalBatchesByReplica(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		var requests []*applyRequest
		for k := range manyKeys {
			key := fmt.Sprint(k)
			requests = append(requests, &applyRequest{
				target: targetPartition{s.j.tables[k%2], key}, route: cqlclient.Route{Keyspace: "app", Key: []byte(key)},
				stmts: make([]cqlclient.Statement, 1), serverSize: 3 * k,
			})
		}
		time.Sleep(time.Second) // the policy builds its ring in the background
		batches, batchOf := s.j.batchByReplica(requests)
		if len(batchOf) != manyKeys || len(batches) > manyKeys/4 {
			s.Fatalf("%d of %d requests are in %d batches", len(batchOf), manyKeys, len(batches))
		}
		replicas := map[string]bool{}
		for r, b := range batchOf {
			replica := s.j.log.policy.Coordinator(r.route)
			replicas[replica] = true
			if to := s.j.log.policy.Coordinator(b.route); to != replica || len(b.stmts) > maxReplicaBatchPartitions || b.serverSize > maxReplicaBatchBytes {
				s.Errorf("a request for %s is in a batch for %s of %d partitions and %d bytes", replica, to, len(b.stmts), b.serverSize)
			}
		}
		if len(replicas) != 3 {
			s.Errorf("%d of 3 nodes coordinate", len(replicas))
		}
		for _, r := range requests {
			r.route.Keyspace = ""
		}
		if batches, _ := s.j.batchByReplica(requests); len(batches) > 0 {
			s.Error("requests with unknown replicas were batched")
		}
	})
}

func TestJournalResendsFailedBatches(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		w := s.own(1)
		for round, f := range []cqlfake.Fault{
			{Answer: cqlfake.NoAnswer, Times: 3},
			{Err: &cqlfake.Error{Code: gocql.ErrCodeInvalid, Message: "Batch too large"}, Times: -1},
		} {
			f.If = func(r cqlfake.Request) bool {
				n := len(r.Statements)
				return n > 1 && n <= maxReplicaBatchPartitions && strings.Contains(r.Statements[0].Text, ".b ")
			}
			fault := s.c.Inject(f)
			var stmts []Statement
			for k := range manyKeys {
				stmts = append(stmts, CQL("UPDATE b SET v = ? WHERE k = ?", round+1, fmt.Sprint(k)))
			}
			time.Sleep(time.Second)
			v, err := w.Write(s.timeout(time.Minute), stmts...)
			s.want(writeResult{v, err}, fence.Accepted, nil)
			var sum int
			if err := s.session.Query("SELECT sum(v) FROM app.b").Scan(&sum); sum != (round+1)*manyKeys || fault.Hits() < 3 {
				s.Errorf("after %d failed batches the sum is %d, %v; want %d", fault.Hits(), sum, err, (round+1)*manyKeys)
			}
		}
	})
}
