//go:build linux

package safety_test

import (
	"fmt"
	"io"
	"log"
	"os"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestMain(m *testing.M) {
	if spec := os.Getenv(workerVariable); spec != "" {
		runWorker(spec)
		return
	}
	os.Exit(cluster.Run(child.WithBuilds(m)))
}

// createKeyspace creates the ownership tables, the journal, and a table of registers for each access method.
func createKeyspace(t *testing.T, c *cluster.Cluster, cfg cassandra.Config) {
	t.Helper()
	db := connect(t, gocql.NewCluster(c.Addresses()...), cfg)
	defer db.Close()
	testutil.Must(t, cassandra.CreateSchema(t.Context(), db, cfg))
	statements := []string{cassandra.CreateJournalTable(cfg.Keyspace)}
	for _, m := range []method{fenced, journaled, unfenced} {
		statements = append(statements, fmt.Sprintf(`CREATE TABLE IF NOT EXISTS %s.%s (name text, row int, value bigint, PRIMARY KEY (name, row))`, cfg.Keyspace, m))
	}
	for _, create := range statements {
		// With an explicit id, a process may use the new table while a node that has missed a schema change is down.
		id, err := gocql.RandomUUID()
		testutil.Must(t, err)
		testutil.Must(t, db.Query(create+" WITH ID = "+id.String()).Exec())
	}
	testutil.Must(t, db.Query(cassandra.AddColumns(cfg.Keyspace, string(fenced))).Exec())
}

func connect(t *testing.T, config *gocql.ClusterConfig, cfg cassandra.Config) *gocql.Session {
	t.Helper()
	config.Timeout, config.Logger = time.Minute, log.New(io.Discard, "", 0)
	db, err := cassandra.Connect(t.Context(), config, cfg)
	testutil.Must(t, err)
	t.Cleanup(db.Close)
	return db
}

// needPartitions skips the test if the machine cannot partition the cluster. In CI it fails the test.
func needPartitions(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	err := c.CanIsolate()
	if err != nil && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	testutil.Must(t, err)
}

func withPort(hosts []string, port string) (addresses []string) {
	for _, host := range hosts {
		addresses = append(addresses, host+":"+port)
	}
	return addresses
}

var keyspace = cluster.RunName("safety")

func newName(prefix string) string { return fmt.Sprint(prefix, "_", time.Now().UnixMicro()) }

const patience = 2 * time.Minute
