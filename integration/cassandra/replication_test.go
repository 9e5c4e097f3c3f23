package cassandra_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

const heldLocks = 40

// singleReplica is a keyspace with one replica, in which a process holds heldLocks locks.
type singleReplica struct {
	*testing.T
	servers *cluster.Cluster
	cfg     cassandra.Config
	owner   *cassandra.Client
	held    []*ownership.Tenure
}

func holdLocksOnOneReplica(t *testing.T) *singleReplica {
	s := &singleReplica{T: t, servers: server().ForTest(t), cfg: blank(t)}
	if len(s.servers.Addresses()) < 3 {
		t.Skip("not applicable: the test needs three nodes")
	}
	s.cfg.Replication[dataCenter] = 1
	s.cfg.AllowSingleReplica = true
	s.cfg.Timing.TTL = 10 * time.Minute // The owner neither renews nor audits during the test, so it repairs nothing.
	s.cfg.AuditEvery = time.Hour
	s.cfg.Hooks = ownership.Hooks{}
	s.owner = s.open()
	for i := range heldLocks {
		tenure, err := s.owner.Acquire(t.Context(), fmt.Sprint("lock-", i))
		if err != nil {
			t.Fatal(err)
		}
		s.held = append(s.held, tenure)
	}
	return s
}

// open starts a process whose coordinators are not chosen by replica.
func (s *singleReplica) open() *cassandra.Client {
	s.Helper()
	nodes := plain(s.servers)
	nodes.DisableInitialHostLookup = true
	db, err := cassandra.Open(s.Context(), nodes, s.cfg)
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() {
		ended, cancel := context.WithCancel(context.Background())
		cancel()
		_ = db.Close(ended) // The keyspace is dropped next.
	})
	return db
}

func (s *singleReplica) raiseToThree() {
	s.Helper()
	alter := fmt.Sprintf("ALTER KEYSPACE %s WITH replication = {'class': 'NetworkTopologyStrategy', '%s': 3}", s.cfg.Keyspace, dataCenter)
	if err := s.owner.ChangeSchema(s.Context(), alter); err != nil {
		s.Fatal(err)
	}
}

// tryHeldLocks fails the test if a rival gets a held lock. It returns how many it was told are held.
func (s *singleReplica) tryHeldLocks(rival *cassandra.Client) (refused int) {
	for _, held := range s.held {
		tenure, err := rival.TryAcquire(s.Context(), held.Resource())
		if err == nil {
			s.Errorf("%s was granted with token %d, while it is %v with token %d", held.Resource(), tenure.Token(), held.State(), held.Token())
		}
		if errors.Is(err, ownership.ErrHeld) {
			refused++
		}
	}
	return refused
}

// awaitAllRefused retries, because an attempt can time out during the repair.
func (s *singleReplica) awaitAllRefused(rival *cassandra.Client) {
	s.Helper()
	testutil.Until(s, time.Minute, "the rival sees all locks as held", func() bool {
		return s.tryHeldLocks(rival) == heldLocks || s.Failed()
	})
}

func TestRaisedReplicationGrantsNoLockTwice(t *testing.T) {
	t.Run("new process", func(t *testing.T) {
		s := holdLocksOnOneReplica(t)
		s.raiseToThree()
		s.awaitAllRefused(s.open())
	})
	t.Run("running process", func(t *testing.T) {
		s := holdLocksOnOneReplica(t)
		rival := s.open()
		s.raiseToThree()
		s.awaitAllRefused(rival)
	})
	t.Run("claims during the change", func(t *testing.T) {
		cluster.FullOnly(t)
		s := holdLocksOnOneReplica(t)
		rival := s.open()
		var trying sync.WaitGroup
		var changed atomic.Bool
		trying.Go(func() {
			for !changed.Load() && !s.Failed() {
				s.tryHeldLocks(rival)
			}
		})
		defer trying.Wait()
		defer changed.Store(true)
		s.raiseToThree()
	})
	t.Run("keyspace without a record", func(t *testing.T) {
		cluster.FullOnly(t)
		s := holdLocksOnOneReplica(t)
		forget := "DELETE FROM " + s.cfg.Keyspace + ".tenure_session WHERE id = 00000000-0000-0000-0000-000000000001 IF EXISTS"
		if err := s.owner.Session().Query(forget).Exec(); err != nil {
			t.Fatal(err)
		}
		s.raiseToThree()
		s.awaitAllRefused(s.open())
	})
}

// A running process records the change, so a later outage of one node stops nobody.
func TestChangedReplicationNeedsAllNodesOnlyOnce(t *testing.T) {
	cluster.FullOnly(t)
	s := holdLocksOnOneReplica(t)
	s.servers.StartedOnly(t, "kills a node")
	s.cfg.AuditEvery = time.Second
	if _, err := s.open().Acquire(t.Context(), "idle leader"); err != nil {
		t.Fatal(err)
	}
	s.raiseToThree()
	const want = `{"format":1,"replicas":{"datacenter1":3}}`
	query := "SELECT owner FROM " + s.cfg.Keyspace + ".tenure_session WHERE id = 00000000-0000-0000-0000-000000000001"
	testutil.Await(t, time.Minute, func() error {
		var record string
		err := s.owner.Session().Query(query).Consistency(gocql.Quorum).Scan(&record)
		if err == nil && record != want {
			return fmt.Errorf("the record is %q", record)
		}
		return err
	})
	if err := s.servers.Node(0).Kill(); err != nil {
		t.Fatal(err)
	}
	later := s.open()
	s.awaitAllRefused(later)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := later.Acquire(ctx, "new"); err != nil {
		t.Error(err)
	}
}
