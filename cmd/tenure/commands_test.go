package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func hold(t *testing.T, own ownership.Ownership, resources ...string) {
	t.Cleanup(func() { own.Close(context.Background()) })
	for _, resource := range resources {
		held, err := own.Acquire(t.Context(), resource)
		testutil.Must(t, err)
		context.AfterFunc(held.Context(), func() { held.Release(context.Background()) })
	}
}

func testReadAndRevoke(c cli, own ownership.Ownership, widest ...string) {
	const name = "é\x1b[2J\n\u009b\u202e"
	hold(c.T, own, "job", name)
	c.want(0, `é\x1b[2J\n\u009b\u202e  worker#`, "list")
	var decoded holderRow
	if err := json.Unmarshal([]byte(c.want(0, `\u009b\u202e`, "list", "é", "--json")), &decoded); err != nil || decoded.Resource != name {
		c.Errorf("decoded %+v, %v", decoded, err)
	}
	c.want(0, "worker#", "members")
	c.want(0, "held", "history", "job")
	c.want(0, "(vacant)", "holder", "unused")
	c.want(1, `also loses "é\x1b`, append(widest, "job")...)
	c.want(0, "worker#", "holder", "job")
	c.want(0, "(vacant)", "revoke", "--yes", "job")
	c.want(0, "worker#", "holder", name)
}

func TestCommandsOnCassandra(t *testing.T) {
	t.Parallel()
	testutil.Bubble(t, func(t *testing.T) {
		c, fake, _ := onVirtualCassandra(t, "--buckets=4", "--datacenter=datacenter1")
		c.want(0, "ready", "schema", "apply")
		c.want(0, "--replication is ignored", "schema", "apply", "--replication=datacenter1=3")
		c.want(1, "Buckets", "schema", "apply", "--buckets=5")
		c.want(1, "error", "doctor", "--allow-single-replica=false")
		cfg := cassandra.Config{Keyspace: "app", Owner: "worker", AllowSingleReplica: true, Buckets: 4, Serial: gocql.LocalSerial, DataCenter: "datacenter1"}
		db, err := cassandra.Connect(t.Context(), fake.ClusterConfig(), cfg)
		testutil.Must(t, err)
		t.Cleanup(db.Close)
		own, err := cassandra.New(t.Context(), db, cfg)
		testutil.Must(t, err)
		testReadAndRevoke(c, own, "revoke", "--force")
	})
}

func TestCommandsOnKafka(t *testing.T) {
	t.Parallel()
	testutil.Bubble(t, func(t *testing.T) {
		c, fake := onVirtualKafka(t)
		c.want(console.ExitUnchecked, "not checked", "doctor")
		c.want(1, "must exist", "doctor", "--group=app")
		c.want(0, "ready", "schema", "apply", "--group=app", "--slots=1")
		own, err := kafka.New(t.Context(), kafka.Config{Group: "app", Slots: 1, Owner: "worker", AllowSingleReplica: true}, fake.options()...)
		testutil.Must(t, err)
		testReadAndRevoke(c, own, "revoke")
		c.want(1, "not a sink", "status", "sink", "app")
		c.want(0, "ready", "schema", "apply", "--group=other", "--slots=1")
		other, err := kafka.New(t.Context(), kafka.Config{Group: "other", Slots: 1, Owner: "worker", AllowSingleReplica: true}, fake.options()...)
		testutil.Must(t, err)
		hold(t, other, "job")
		if out := c.want(1, "--ttl", "doctor", "--ttl=2h"); strings.Count(out, "2h0m0s") != 1 {
			t.Errorf("want one finding about the TTL:\n%s", out)
		}
	})
}

func TestSinkStatus(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, fake := onVirtualKafka(t)
		c.want(0, "ready", "schema", "apply", "--group=app")
		client, err := kgo.NewClient(fake.options(kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
		testutil.Must(t, err)
		defer client.Close()
		_, err = kadm.NewClient(client).CreateTopic(t.Context(), 2, 1, nil, "orders")
		testutil.Must(t, err)
		testutil.Must(t, client.ProduceSync(t.Context(), &kgo.Record{}, &kgo.Record{}, &kgo.Record{}).FirstErr())
		testutil.Must(t, kadm.NewClient(client).CommitAllOffsets(t.Context(), "app", kadm.Offsets{"orders": {0: {Topic: "orders", At: 1}}}))
		own, err := kafka.New(t.Context(), kafka.Config{Group: "app", Topics: []string{"orders"}, Owner: "worker", AllowSingleReplica: true}, fake.options()...)
		testutil.Must(t, err)
		hold(t, own, "orders/0")
		c.want(0, `"offset":1,"end":3,"lag":2,"state":"behind"`, "status", "sink", "app", "--json")
		c.want(0, "unowned", "status", "sink", "app")
		slow, err := own.Acquire(t.Context(), "orders/1")
		testutil.Must(t, err)
		defer slow.Release(t.Context())
		testutil.Must(t, kafka.Revoke(t.Context(), kafka.Config{Group: "app"}, ownership.Holder{Resource: "orders/1", Token: slow.Token()}, fake.options()...))
		c.want(0, `"state":"revoked"`, "status", "sink", "app", "--json")

		// The offsets fit the log again, so only the checkpoint shows the block.
		tables, nodes, db := onVirtualCassandra(t, "--journal")
		c.flags = slices.Concat(c.flags, tables.flags)
		c.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			if slices.Contains(nodes.Addresses(), address) {
				return nodes.DialContext(ctx, network, address)
			}
			return fake.dial(ctx, network, address)
		}
		for checkpoint, want := range map[string]string{
			"sink/1 offset 1 of orders/0 of 2, topic id ab [v2 epochs=0@1]":                               `"lag":2,"state":"behind"`,
			"sink/1 offset 1 of orders/-1 of 2, topic id ab [v2 epochs=0@1 blocked=truncated diverged=0]": `"lag":2,"state":"blocked","reason":"the input has changed (truncated)`,
		} {
			testutil.Must(t, db.Query("INSERT INTO app.tenure_journal (journal, item, checkpoint) VALUES ('app/orders/0', 'entry', ?)", checkpoint).Exec())
			c.want(0, want, "status", "sink", "app", "--json")
		}
	})
}

func TestDiscard(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, fake, db := onVirtualCassandra(t, "--journal")
		testutil.Must(t, db.Query("CREATE TABLE app.t (k int PRIMARY KEY, v int)").Exec())
		journal, err := cassandra.NewJournal(t.Context(), db, cassandra.JournalConfig{Keyspace: "app", Tables: []string{"t"}})
		testutil.Must(t, err)
		w, err := journal.TakeOverAs(t.Context(), fence.Stamp{Token: 1}, "j")
		testutil.Must(t, err)
		fake.Inject(cqlfake.Fault{Kind: cqlfake.KindExecute, Table: "t", Times: -1, Err: &cqlfake.Error{Code: gocql.ErrCodeUnauthorized, Message: "no MODIFY permission"},
			If: func(r cqlfake.Request) bool { return strings.HasPrefix(r.Statements[0].Text, "UPDATE") }})
		_, _ = w.Write(t.Context(), cassandra.CQL("UPDATE t SET v = 1 WHERE k = ?", 1))
		var status journalRow
		testutil.Until(t, patience, "the journal is blocked", func() bool {
			return json.Unmarshal([]byte(c.want(0, "", "status", "journal", "--json")), &status) == nil && status.State == "blocked"
		})
		c.follow(c.overview(1, "BLOCKED journal j.*no MODIFY permission[^;]*; repair the cause, and the owner completes the entry; or lose its refused statements"), "next")
		c.want(1, "does not block", "discard", "--yes", "j", "1")
		c.want(1, "nothing was changed", "discard", "j", fmt.Sprint(status.Entry))
		c.want(0, "no MODIFY permission", "discard", "--yes", "j", fmt.Sprint(status.Entry))
		c.want(0, " ok ", "status", "journal", "j")
		c.want(1, "no journal", "status", "journal", "other")
	})
}

func TestDoctorChecksEveryTable(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, _, db := onVirtualCassandra(t, "--journal")
		testutil.Must(t, db.Query("CREATE TABLE app.u (k int PRIMARY KEY)").Exec())
		c.want(0, "cassandra", "doctor", "--tables=app.tenure_journal")
		for _, text := range []string{"cassandra.Journal", "app.nope"} {
			c.want(1, text, "doctor", "--tables=u,nope")
		}
	})
}

func TestDoctorSamplesTheTablesOfAJournal(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, fake, db := onVirtualCassandra(t, "--journal")
		const tables = "--tables=tenure_journal,u"
		testutil.Must(t, db.Query("CREATE TABLE app.u (k int PRIMARY KEY, v int)").Exec())
		c.want(0, "passed", "doctor", tables)
		future := time.Now().Add(time.Hour).UnixMicro()
		testutil.Must(t, db.Query("INSERT INTO app.u (k, v) VALUES (1, 1) USING TIMESTAMP ?", future).Exec())
		c.want(1, "timestamp in the future", "doctor", tables)
		c.want(1, "app.nope", "doctor", "--tables=tenure_journal,nope")
		fake.Inject(cqlfake.Fault{Kind: cqlfake.KindBatch, Times: -1, Err: &cqlfake.Error{Code: gocql.ErrCodeUnauthorized, Message: "no MODIFY permission"}})
		c.want(3, "not checked", "doctor", tables)
	})
}

func TestDoctorAllowsASingleReplicaForTables(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, _, db := onVirtualCassandra(t)
		testutil.Must(t, db.Query("CREATE KEYSPACE dev WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 1}").Exec())
		testutil.Must(t, db.Query(cassandra.CreateJournalTable("dev")).Exec())
		c.want(1, "one replica", "doctor", "--tables=dev.tenure_journal", "--allow-single-replica=false")
		c.want(0, "passed", "doctor", "--tables=dev.tenure_journal", "--allow-single-replica", "--strict")
	})
}

// A run retries this error, because brokers learn of its new topics one after another.
func TestLibraryMarksAMissingTopic(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, fake := onVirtualKafka(t)
		cfg := kafka.Config{Group: "app", Owner: "a", Slots: 1, AllowSingleReplica: true, Hooks: ownership.Hooks{}}
		_, err := kafka.New(t.Context(), cfg, fake.options()...)
		if !errors.Is(err, kafkaname.ErrMissingTopic) {
			t.Errorf("got %v", err)
		}
	})
}
