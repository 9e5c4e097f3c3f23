package slow

import (
	"sync"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// prepared holds the clusters that have the tests' keyspace.
var prepared = map[*cluster.Cluster]bool{}

// prepareKeyspace creates the keyspace that the tests share, unless an earlier test has done so.
//
// The tables account and document are written through a journal, and ledger through a fence. Plain gocql writes to the tables
// whose names start with "plain".
func (f *fixture) prepareKeyspace() {
	if prepared[f.cluster] {
		return
	}
	cfg := f.config("setup")
	cfg.Replication = f.replication()
	db, err := cassandra.Open(f.ctx, gocql.NewCluster(f.cluster.Addresses()...), cfg)
	testutil.Must(f.t, err)
	defer db.Close(f.ctx)

	create := "CREATE TABLE IF NOT EXISTS " + f.keyspace
	testutil.Must(f.t, db.ChangeSchema(f.ctx,
		create+".account (ledger text, account int, balance bigint, PRIMARY KEY (ledger, account))",
		create+".document (name text PRIMARY KEY, content blob)",
		create+".ledger (shard text, account int, balance bigint, PRIMARY KEY (shard, account))",
		cassandra.AddColumns(f.keyspace, "ledger"),
		create+".plain_value (name text PRIMARY KEY, value bigint)",
		create+".plain_document (name text PRIMARY KEY, content blob)",
		cassandra.CreateJournalTable(f.keyspace),
	))
	f.warmUp(db.Session())
	prepared[f.cluster] = true
}

func (f *fixture) replication() map[string]int {
	return map[string]int{"datacenter1": len(f.cluster.Nodes())}
}

// warmUp makes the servers compile their code for Paxos, so that the first test is not slower than the others.
func (f *fixture) warmUp(session *gocql.Session) {
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() {
			for range 100 {
				query := session.Query("INSERT INTO "+f.keyspace+".plain_value (name) VALUES (?) IF NOT EXISTS", uniqueName("warm"))
				_ = query.WithContext(f.ctx).Exec() // A cold server may time out.
			}
		})
	}
	writers.Wait()
}
