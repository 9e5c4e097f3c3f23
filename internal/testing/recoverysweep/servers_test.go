package recoverysweep

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const keyspace = "app"

var login = gocql.PasswordAuthenticator{Username: "service", Password: "secret"}

// servers are three Cassandra nodes that already have the schema.
type servers struct {
	*cqlfake.Cluster
	t        *testing.T
	slow     atomic.Pointer[slowness]
	dialTime atomic.Int64

	mu          sync.Mutex
	conditional map[route]int // It counts the conditional requests.
}

// slowness is the delay of some kinds of request on one node, or on all nodes if node is nil.
type slowness struct {
	node  *cqlfake.Node
	kinds cqlfake.Kind
	delay time.Duration
}

type route struct {
	node  *cqlfake.Node
	table string
}

// startServers returns nodes that take the time write for each statement that needs other replicas. They pass each answered request
// to observe.
func startServers(t *testing.T, write time.Duration, observe func(cqlfake.Request)) *servers {
	options := cqlfake.Options{Nodes: 3, Users: map[string]string{login.Username: login.Password}}
	s := &servers{Cluster: cqlfake.Start(t, options), t: t, conditional: map[route]int{}}
	s.createSchema()
	s.Inject(cqlfake.Fault{If: isReplicated, Times: -1, Delay: write / 2, AnswerDelay: write / 2})
	s.Observe(func(r cqlfake.Request) {
		if r.Answered {
			observe(r)
		} else {
			s.receive(r)
		}
	})
	return s
}

func (s *servers) driverConfig() *gocql.ClusterConfig {
	cluster := s.ClusterConfig()
	cluster.Authenticator = login
	return cluster
}

func (s *servers) createSchema() {
	cfg := cassandra.Config{Keyspace: keyspace, Owner: "operator", Replication: map[string]int{"datacenter1": 3}}
	db, err := cassandra.Open(s.t.Context(), s.driverConfig(), cfg)
	testutil.Must(s.t, err)
	testutil.Must(s.t, db.ChangeSchema(s.t.Context(), entryTable, balanceTable, cassandra.CreateJournalTable(keyspace)))
	time.Sleep(time.Millisecond) // Package cqlfake explains this wait.
	testutil.Must(s.t, db.Close(context.Background()))
}

// isReplicated reports whether a request needs other replicas. A node reads its system tables alone.
func isReplicated(r cqlfake.Request) bool {
	return slices.ContainsFunc(r.Statements, func(s cqlfake.Statement) bool { return !strings.HasPrefix(s.Keyspace, "system") })
}

// receive holds a request back on a slow node. The node executes it afterwards, even if its client has given up.
func (s *servers) receive(r cqlfake.Request) {
	if r.Conditional() && r.Kind != cqlfake.KindPrepare {
		s.mu.Lock()
		s.conditional[route{r.Node, r.Statements[0].Table}]++
		s.mu.Unlock()
	}
	if slow := s.slow.Load(); slow != nil && slow.kinds&r.Kind != 0 && (slow.node == nil || slow.node == r.Node) {
		time.Sleep(slow.delay)
	}
}

func (s *servers) slowDown(slow slowness) (restore func()) {
	s.slow.Store(&slow)
	return func() { s.slow.Store(nil) }
}

// DialContext opens a connection after dialTime.
func (s *servers) DialContext(ctx context.Context, kind, address string) (net.Conn, error) {
	if err := retry.Sleep(ctx, time.Duration(s.dialTime.Load())); err != nil {
		return nil, err
	}
	return s.Cluster.DialContext(ctx, kind, address)
}

func (s *servers) slowDownDials(delay time.Duration) (restore func()) {
	s.dialTime.Store(int64(delay))
	return func() { s.dialTime.Store(0) }
}

func (s *servers) disconnect() {
	for _, node := range s.Nodes() {
		node.Disconnect()
	}
}

// busiestCoordinator returns the node that has got the most conditional requests for a table.
func (s *servers) busiestCoordinator(table string) *cqlfake.Node {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.MaxFunc(s.Nodes(), func(a, b *cqlfake.Node) int {
		return s.conditional[route{a, table}] - s.conditional[route{b, table}]
	})
}

// plainSession returns a session of gocql alone, so that the check of the tables does not rely on the code under test.
func (s *servers) plainSession() *gocql.Session {
	session, err := s.driverConfig().CreateSession()
	testutil.Must(s.t, err)
	s.t.Cleanup(session.Close)
	return session
}
