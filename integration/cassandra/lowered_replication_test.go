package cassandra_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// lowering is a keyspace that starts with three replicas, and the highest token of each of its locks.
type lowering struct {
	*testing.T
	servers *cluster.Cluster
	cfg     cassandra.Config
	highest []ownership.Token
}

func newLowering(t *testing.T, servers *cluster.Cluster, cfg cassandra.Config, locks int) *lowering {
	if len(servers.Addresses()) < 3 {
		t.Skip("not applicable: the test needs three nodes")
	}
	cfg.AllowSingleReplica = true
	cfg.Hooks = ownership.Hooks{}
	return &lowering{T: t, servers: servers, cfg: cfg, highest: make([]ownership.Token, locks)}
}

// run starts a process, and stops it after f.
func (l *lowering) run(f func(*cassandra.Client)) {
	l.Helper()
	var db *cassandra.Client
	testutil.Await(l, time.Minute, func() (err error) {
		db, err = cassandra.Open(l.Context(), plain(l.servers), l.cfg)
		return err
	})
	defer db.Close(l.Context())
	f(db)
}

// lockAll takes and releases each lock, and requires a new token.
func (l *lowering) lockAll(db *cassandra.Client) {
	ctx, cancel := context.WithTimeout(l.Context(), 3*time.Minute)
	defer cancel()
	for i, highest := range l.highest {
		tenure, err := db.Acquire(ctx, fmt.Sprint("lock-", i))
		testutil.Must(l, err)
		if tenure.Token() <= highest {
			l.Errorf("%s was granted with token %d after token %d", tenure.Resource(), tenure.Token(), highest)
		}
		l.highest[i] = tenure.Token()
		_ = tenure.Release(ctx) // After a failure, the end of the session releases it.
	}
}

func (l *lowering) wantNoClaim(db *cassandra.Client) {
	testutil.Await(l, time.Minute, func() error {
		_, err := db.TryAcquire(l.Context(), "another lock")
		if err == nil {
			l.Error("a lock was granted")
			l.lockAll(db)
			l.FailNow()
		}
		if strings.Contains(err.Error(), "only on removed replicas") {
			return nil
		}
		return err
	})
}

func (l *lowering) replicate(db *cassandra.Client, replicas int) {
	const alter = "ALTER KEYSPACE %s WITH replication = {'class': 'NetworkTopologyStrategy', '%s': %d}"
	testutil.Must(l, db.ChangeSchema(l.Context(), fmt.Sprintf(alter, l.cfg.Keyspace, dataCenter, replicas)))
}

func (l *lowering) atAll(db *cassandra.Client, format string) {
	testutil.Await(l, time.Minute, db.Session().Query(fmt.Sprintf(format, l.cfg.Keyspace)).Consistency(gocql.All).Exec)
}

// repair replaces nodetool repair, because the test servers have no JMX port.
func (l *lowering) repair(db *cassandra.Client) {
	for _, table := range []string{cqlname.MetaTable, cqlname.SessionTable, cqlname.OwnershipTable} {
		l.atAll(db, "SELECT * FROM %s."+table)
	}
}

func (l *lowering) deleteRecord(db *cassandra.Client) {
	l.atAll(db, "DELETE FROM %s.tenure_session WHERE id = 00000000-0000-0000-0000-000000000001")
}

func TestRemovedQuorumStopsClaims(t *testing.T) {
	l := newLowering(t, server().ForTest(t), blank(t), 1)
	l.run(func(db *cassandra.Client) {
		l.lockAll(db)
		l.replicate(db, 1)
		l.wantNoClaim(db)
		l.deleteRecord(db)
	})
	l.run(l.lockAll)
}

// One node misses the latest tokens, and then becomes the only replica of some locks. The test follows each remedy of
// docs/operations/changes.md.
func TestLoweredReplicationIssuesNoTokenTwice(t *testing.T) {
	cluster.FullOnly(t)
	servers := cluster.Cassandra{Settings: "hinted_handoff_enabled: false"}.ForTest(t)
	servers.StartedOnly(t, "kills a node")
	start := func() *lowering {
		cfg := cassandra.Config{Keyspace: fresh("tenure"), Owner: "tester", Replication: map[string]int{dataCenter: 3}}
		l := newLowering(t, servers, cfg, heldLocks)
		l.run(func(db *cassandra.Client) {
			l.lockAll(db)
			l.repair(db)
		})
		return l
	}
	restored, accepted := start(), start()
	testutil.Must(t, servers.Node(0).Kill())
	restored.run(restored.lockAll)
	accepted.run(accepted.lockAll)
	testutil.Must(t, servers.Heal(t.Context()))
	for _, l := range []*lowering{restored, accepted} {
		l.run(func(db *cassandra.Client) { l.replicate(db, 1) })
		l.run(l.wantNoClaim)
	}

	restored.run(func(db *cassandra.Client) {
		restored.replicate(db, 3)
		restored.repair(db)
		restored.replicate(db, 1)
		restored.deleteRecord(db)
	})
	restored.run(restored.lockAll)

	accepted.run(accepted.deleteRecord)
	accepted.run(accepted.lockAll)
}
