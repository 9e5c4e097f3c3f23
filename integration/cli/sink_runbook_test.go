//go:build linux

package cli

import (
	"cmp"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/sink"
	"github.com/tenure-go/tenure/sqlfence"
)

// TestSinkRunbook follows "Blocked sink" in docs/repairs.md. The command has no access to the databases. The owner is killed
// during each repair.
func TestSinkRunbook(t *testing.T) {
	f := sharedFixture(t)
	for _, table := range []string{"numbers", "journaled"} {
		f.exec(t, "CREATE TABLE %s.%s (place text, id text, n int, PRIMARY KEY (place, id))", f.name, table)
	}
	f.exec(t, "%s", cassandra.AddColumns(f.name, "numbers"))
	f.exec(t, "%s", sink.AddColumns(f.name, "numbers"))
	f.exec(t, "%s", sink.CreateOffsetTable(f.name))
	db, source := openPostgreSQL(t, "CREATE TABLE IF NOT EXISTS numbers (sink text, n int)")

	points := []killPoint{beforeResult}
	if testutil.Long(t) {
		points = append(points, beforeDecision, afterResult)
	}
	for i, point := range points {
		t.Run(string(point), func(t *testing.T) {
			for _, layout := range []string{"journal", "colocated", "keyed", "PostgreSQL"} {
				t.Run(layout, func(t *testing.T) {
					t.Parallel()
					spec := sinkProcess{
						Layout: layout, Brokers: f.hosts["kafka"], Nodes: f.hosts["cassandra"], Keyspace: f.name, PostgreSQL: source,
						Name: fmt.Sprint(f.name, "-", layout, i), KillAt: point,
					}
					r := &runbook{t: t, f: f, db: db, spec: spec, tenure: command{"--kafka", strings.Join(spec.Brokers, ",")}}
					r.follow()
				})
			}
		})
	}
}

func openPostgreSQL(t *testing.T, createTable string) (*sql.DB, string) {
	source := "postgres://root@" + cluster.PostgreSQL.ForTest(t).Addresses()[0] + ":5432/postgres?sslmode=disable"
	db, err := sql.Open("pgx", source)
	testutil.Must(t, err)
	t.Cleanup(func() { db.Close() })
	testutil.Until(t, patience, "PostgreSQL answers", func() bool { return db.Ping() == nil })
	_, err = db.Exec(createTable)
	testutil.Must(t, cmp.Or(err, sqlfence.CreateSchema(t.Context(), db, sqlfence.PostgreSQL)))
	return db, source
}

type runbook struct {
	t      *testing.T
	f      *fixture
	db     *sql.DB
	spec   sinkProcess
	tenure command

	owners int
	owner  *child.Process
	killed atomic.Bool
}

func (r *runbook) follow() {
	t, name := r.t, r.spec.Name
	partition := name + "/0"
	r.f.createTopics(t, name)
	singleReplica := fmt.Sprint("--allow-single-replica=", len(r.spec.Brokers) == 1)
	testutil.Must(t, r.tenure.start(t, "schema", "apply", "--group", name, singleReplica).result())
	r.send("1", "2", "oops", "4", "5")
	r.startOwner(r.spec.KillAt)
	status := r.awaitStatus(`"offset":2,"end":5,"lag":3,"state":"blocked"`)
	if !strings.Contains(status, "tenure sink skip "+name+" "+partition+" 2") || strings.Contains(status, "oops") {
		t.Errorf("the status must name the command and no record: %s", status)
	}
	r.tenure.start(t, "sink", "skip", name, partition, "2").want(1, "nothing was changed")
	r.repair("skip", name, partition, "2")
	r.awaitStored(1, 2, 4, 5)
	r.tenure.start(t, "sink", "skip", name, partition, "2", "--yes").want(1, "no record blocks")

	// The new topic has as many records as the old one, so the offsets alone look healthy.
	r.restartOwner()
	cluster.DeleteTopic(t, name, r.f.opts...)
	testutil.Until(t, patience, "the topic is created again", func() bool {
		_, err := r.f.admin.CreateTopic(t.Context(), 1, -1, nil, name)
		return err == nil
	})
	r.send("11", "12", "13", "14", "15")
	r.awaitStatus(`"offset":5,"end":5,"lag":5,"state":"blocked","reason":"the topic was recreated`)
	r.repair("accept", name, name)
	r.awaitStored(1, 2, 4, 5, 11, 12, 13, 14, 15)

	r.restartOwner()
	r.repair("seek", name, partition, "--offset", "3")
	r.awaitStored(1, 2, 4, 5, 11, 12, 13, 14, 14, 15, 15)

	// A reset of the group's offset has no effect, and the status names the command that has.
	r.awaitStatus(`"offset":5,"end":5,"lag":0,"state":"ok"`)
	r.owner.Leave()
	r.send("16", "17")
	testutil.Must(t, r.f.admin.CommitAllOffsets(t.Context(), name, kadm.Offsets{name: {0: {Topic: name, At: 6, LeaderEpoch: -1}}}))
	r.awaitStatus("tenure sink seek --offset 6 " + name + " " + partition)
	r.tenure.start(t, "sink", "seek", "--start", name, partition, "--yes", "--timeout=10s").want(1, "unknown") // a mistake
	r.tenure.start(t, "sink", "seek", "--offset", "5", name, partition, "--yes").want(1, "tenure sink cancel")
	seek := r.tenure.start(t, "sink", "seek", "--offset", "6", name, partition, "--yes")
	r.awaitStatus("continue at offset 6 is pending until")
	r.startOwner("")
	seek.want(0, "applied")
	r.awaitStored(1, 2, 4, 5, 11, 12, 13, 14, 14, 15, 15, 17)

	history := r.tenure.start(t, "history", "--group", name, partition)
	history.want(0, "applied: from offset 2 to 3")
	if n := strings.Count(history.output(), "applied: "); n != 4 || strings.Count(history.output(), "refused: ") != 1 {
		t.Errorf("the history must have four applied requests and one refused:\n%s", history.output())
	}
}

// repair runs a command, and replaces the owner when it has died.
func (r *runbook) repair(args ...string) {
	r.t.Helper()
	command := r.tenure.with("sink").with(args...).start(r.t, "--yes")
	testutil.Until(r.t, patience, "the owner is killed during "+args[0], r.killed.Load)
	r.startOwner("")
	command.want(0, "applied")
}

func (r *runbook) startOwner(killAt killPoint) {
	r.owners++
	spec := r.spec
	spec.Owner = fmt.Sprint("owner", r.owners)
	spec.KillAt = killAt
	r.killed.Store(false)
	r.owner = child.Start(r.t, spec.Owner, sinkVariable, spec, func([]byte) { r.killed.Store(true) })
}

// restartOwner replaces the owner with one that dies during the next repair.
func (r *runbook) restartOwner() {
	r.awaitStatus(`"lag":0,"state":"ok"`)
	r.owner.Leave()
	r.startOwner(r.spec.KillAt)
	r.awaitStatus(fmt.Sprintf(`"owner":"owner%d#`, r.owners))
}

func (r *runbook) awaitStatus(text string) (output string) {
	r.t.Helper()
	defer func() {
		if r.t.Failed() {
			r.t.Log(output)
		}
	}()
	testutil.Until(r.t, patience, "the status has "+text, func() bool {
		status := r.tenure.start(r.t, "status", "sink", r.spec.group(), "--json")
		_ = status.Wait() // It fails until the group exists.
		if output = status.output(); strings.Contains(output, text) {
			return true
		}
		time.Sleep(500 * time.Millisecond)
		return false
	})
	return output
}

// send gives the records two keys in turn.
func (r *runbook) send(values ...string) {
	client, err := kgo.NewClient(append(r.f.opts[:1:1], kgo.DefaultProduceTopic(r.spec.Name), kgo.UnknownTopicRetries(-1))...)
	testutil.Must(r.t, err)
	defer client.Close()
	var records []*kgo.Record
	for i, value := range values {
		records = append(records, kgo.KeyStringRecord([]string{"a", "b"}[i%2], value))
	}
	testutil.Must(r.t, client.ProduceSync(r.t.Context(), records...).FirstErr())
}

// awaitStored compares the rows once the sink has reached the end of the log.
func (r *runbook) awaitStored(want ...int) {
	r.t.Helper()
	testutil.Until(r.t, patience, fmt.Sprint("there are ", len(want), " rows"), func() bool { return len(r.stored()) >= len(want) })
	r.awaitStatus(`"lag":0,"state":"ok"`)
	if got := r.stored(); !slices.Equal(got, want) {
		r.t.Fatalf("stored %v, want %v", got, want)
	}
}

func (r *runbook) stored() (numbers []int) {
	var n *int
	if r.spec.Layout == "PostgreSQL" {
		rows, err := r.db.Query("SELECT n FROM numbers WHERE sink = $1 ORDER BY n", r.spec.Name)
		testutil.Must(r.t, err)
		for rows.Next() {
			testutil.Must(r.t, rows.Scan(&n))
			numbers = append(numbers, *n)
		}
		testutil.Must(r.t, rows.Err())
		return numbers
	}
	rows := r.f.db.Query("SELECT n FROM "+r.spec.table()+" WHERE place IN (?, ?)", r.spec.Name+" a", r.spec.Name+" b").Iter()
	for rows.Scan(&n) {
		if n != nil {
			numbers = append(numbers, *n)
		}
	}
	testutil.Must(r.t, rows.Close())
	slices.Sort(numbers)
	return numbers
}
