package quickstart

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestMain(m *testing.M) { os.Exit(cluster.Run(child.WithBuilds(m))) }

func TestTheManualShowsTheseExamples(t *testing.T) {
	pages := map[string]string{
		"createLedger":           "docs/guides/cassandra.md",
		"deposit":                "docs/guides/cassandra.md",
		"ledgerWithOperationIDs": "docs/guides/cassandra.md",
	}
	source, err := os.ReadFile("examples_test.go")
	testutil.Must(t, err)
	for name, page := range pages {
		function := regexp.MustCompile(`(?ms)^func ` + name + `\(.*?^}\n`).FindString(string(source))
		text, err := os.ReadFile("../../" + page)
		testutil.Must(t, err)
		if function == "" || !strings.Contains(string(text), function) {
			t.Errorf("%s does not show %s:\n%s", page, name, function)
		}
		if lines := strings.Count(function, "\n"); lines > 25 {
			t.Errorf("%s has %d lines, want at most 25", name, lines)
		}
	}
}

func skipOnExistingServers(t *testing.T, servers *cluster.Cluster) {
	if !servers.CanFault() {
		t.Skip("not applicable: the examples use fixed names, so they do not run on existing servers")
	}
}

func TestCassandra(t *testing.T) {
	t.Parallel()
	node := cluster.Cassandra{Nodes: 1}.ForTest(t)
	skipOnExistingServers(t, node)
	started := time.Now()
	firstToken := testService(t, buildService(t, "docs/guides/first-leader.md"), "-cassandra", node.Addresses()[0])

	ctx := t.Context()
	cfg := cassandra.Config{Keyspace: "app", Owner: "reader", AllowSingleReplica: true}
	driver := gocql.NewCluster(node.Addresses()...)
	driver.Timeout = time.Minute // A schema change on a busy machine can outlast the default.
	db, err := cassandra.Open(ctx, driver, cfg)
	testutil.Must(t, err)
	defer db.Close(ctx)
	var updated time.Time
	testutil.Must(t, db.Session().Query(`SELECT updated FROM app.reports WHERE name = 'daily'`).Scan(&updated))
	if !updated.After(started) {
		t.Errorf("the report was updated at %v, before the replicas started", updated)
	}

	quick, cancel := context.WithTimeout(ctx, 15*time.Second) // The wait for a new table is longer.
	defer cancel()
	if _, err := db.Journal(quick, "misspelt"); !errors.Is(err, ownership.ErrInvalid) || quick.Err() != nil {
		t.Errorf("a missing table: %v, %v", err, quick.Err())
	}
	journal, err := db.Journal(ctx, "reports")
	testutil.Must(t, err)
	_, err = journal.TakeOverAs(ctx, fence.Stamp{Resource: "leader", Token: firstToken}, "leader")
	if _, stale := errors.AsType[*fence.StaleError](err); !stale {
		t.Errorf("the first leader took over again: %v", err)
	}
	testLedger(t, db, cfg)
	testutil.Must(t, db.Ownership.Close(ctx)) // Without its keyspace, Close would retry for all of Timing.Drain.
	testutil.Must(t, db.Session().Query("DROP KEYSPACE app").Exec())
}

func testLedger(t *testing.T, db *cassandra.Client, cfg cassandra.Config) {
	ctx := t.Context()
	for range 2 {
		ledger, err := createLedger(ctx, db)
		testutil.Must(t, err)
		testutil.Must(t, ownership.Run(ctx, db, "shard-7", func(ctx context.Context, tenure *ownership.Tenure) error {
			return deposit(ctx, ledger, tenure, "alice", 50)
		}))
	}
	var balance int64
	testutil.Must(t, db.Session().Query(`SELECT balance FROM app.ledger WHERE shard = 'shard-7' AND account = 'alice'`).Scan(&balance))
	if balance != 100 {
		t.Errorf("the balance is %d, want 100", balance)
	}
	testutil.Must(t, db.ChangeSchema(ctx, cassandra.AddOperationColumns("app", "ledger")))
	_, err := ledgerWithOperationIDs(ctx, db)
	testutil.Must(t, err)
}

func TestKafka(t *testing.T) {
	t.Parallel()
	broker := cluster.Kafka{Brokers: 1}.ForTest(t)
	skipOnExistingServers(t, broker)
	firstToken := testService(t, buildService(t, "docs/guides/kafka.md"), "-kafka", broker.Addresses()[0])

	seeds := kgo.SeedBrokers(broker.Addresses()...)
	consumer, err := kgo.NewClient(seeds, kgo.ConsumeTopics("reports"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	testutil.Must(t, err)
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var tokens []ownership.Token
	for len(tokens) == 0 || tokens[len(tokens)-1] == tokens[0] { // until the successor's report
		fetches := consumer.PollFetches(ctx)
		testutil.Must(t, fetches.Err())
		for record := range fetches.RecordsAll() {
			var token ownership.Token
			_, err := fmt.Sscanf(string(record.Value), "token %d", &token)
			testutil.Must(t, err)
			tokens = append(tokens, token)
		}
	}
	if tokens[0] != firstToken || !slices.IsSorted(tokens) {
		t.Errorf("the reports have the tokens %v; want %d, and then only higher ones", tokens, firstToken)
	}
}
