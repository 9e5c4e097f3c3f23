// Package endtoend_test holds what must be true of ownership on a real Cassandra
// cluster as a whole: through outages, over the wire, at size.
package endtoend_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

func TestMain(m *testing.M) { os.Exit(cluster.Run(child.WithBuilds(m))) }

// bed is one keyspace with the tables, on a cluster.
type bed struct {
	cluster *cluster.Cluster
	cfg     cassandra.Config
}

var keyspaces atomic.Int64

// newBed creates a keyspace of its own for the test.
func newBed(t testing.TB, on cluster.Cassandra, change func(*cassandra.Config)) *bed {
	t.Helper()
	c := on.ForTest(t)
	replicas := min(len(c.Addresses()), 3)
	b := &bed{cluster: c, cfg: cassandra.Config{
		Keyspace:           cluster.RunName(fmt.Sprint("endtoend_", keyspaces.Add(1))),
		Replication:        map[string]int{"datacenter1": replicas},
		AllowSingleReplica: replicas == 1,
		Owner:              "process",
		Timing:             ownership.Timing{TTL: 5 * time.Second, RequestTimeout: 2 * time.Second},
		PollEvery:          100 * time.Millisecond,
	}}
	if change != nil {
		change(&b.cfg)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	session := b.connect(t, func(cc *gocql.ClusterConfig) { cc.Timeout = time.Minute }) // a busy machine is slow at this
	if err := cassandra.CreateSchema(ctx, session, b.cfg); err != nil {
		t.Fatal(err)
	}
	return b
}

// connect opens a session that ends with the test.
func (b *bed) connect(t testing.TB, change func(*gocql.ClusterConfig)) *gocql.Session {
	t.Helper()
	cc := gocql.NewCluster(b.cluster.Addresses()...)
	cc.Timeout = 10 * time.Second
	cc.ConnectTimeout = 5 * time.Second
	cc.Logger = silent{}
	if user, password := b.cluster.Credentials(); user != "" {
		cc.Authenticator = gocql.PasswordAuthenticator{Username: user, Password: password}
	}
	if change != nil {
		change(cc)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	session, err := cassandra.Connect(ctx, cc, b.cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(session.Close)
	return session
}

type silent struct{}

func (silent) Print(...any)          {}
func (silent) Printf(string, ...any) {}
func (silent) Println(...any)        {}

// process is one owner with a session of its own to the servers.
type process struct {
	*lease.Ownership
	session *gocql.Session
	wire    *wire
	events  *events
}

// process starts an owner; it is closed with the test unless crash ends it first.
func (b *bed) process(t testing.TB, name string, change func(*cassandra.Config)) *process {
	t.Helper()
	p := &process{wire: &wire{}, events: &events{}}
	p.session = b.connect(t, func(cc *gocql.ClusterConfig) {
		cc.QueryObserver, cc.BatchObserver = p.wire, p.wire
	})
	cfg := b.cfg
	cfg.Owner = name
	cfg.Hooks = ownership.Hooks{p.events}
	if change != nil {
		change(&cfg)
	}
	var err error
	if p.Ownership, err = cassandra.New(t.Context(), p.session, cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		_ = p.Close(ctx)
	})
	return p
}

// crash takes the process's connections away for good: to the servers it is dead.
func (p *process) crash() { p.session.Close() }

// wire counts statements and remembers who coordinated the last renewal.
type wire struct {
	hintReads atomic.Int64 // They run in the background, so they are counted apart from other reads.
	// replicationReads are answered by the coordinator alone.
	replicationReads atomic.Int64
	recordReads      atomic.Int64 // of the recorded replication
	speedProbes      atomic.Int64 // They compare the nodes in the background after a slow request.

	mu      sync.Mutex
	lwt     map[string]int // by the kind of statement
	reads   int
	renewer string
}

func (w *wire) ObserveQuery(_ context.Context, q gocql.ObservedQuery) {
	if strings.HasPrefix(q.Statement, "SELECT") && strings.Contains(q.Statement, cqlname.HintTable) {
		w.hintReads.Add(1)
		return
	}
	if strings.HasPrefix(q.Statement, "SELECT durable_writes,replication,") {
		w.replicationReads.Add(1)
		return
	}
	if strings.HasPrefix(q.Statement, "SELECT owner, revoked FROM") {
		w.recordReads.Add(1)
		return
	}
	if isSpeedProbe(q) {
		w.speedProbes.Add(1)
		return
	}
	w.note(q.Statement, q.Host, q.Err)
}

// isSpeedProbe reports whether Tenure has sent a query to compare the latency of nodes. Such a query selects the row of the
// session table whose id is the all-zero UUID. No real session has that id.
func isSpeedProbe(q gocql.ObservedQuery) bool {
	if !strings.HasPrefix(q.Statement, "SELECT") || !strings.Contains(q.Statement, cqlname.SessionTable) || len(q.Values) != 1 {
		return false
	}
	id, err := gocql.Marshal(gocql.NewNativeType(4, gocql.TypeUUID, ""), q.Values[0])
	return err == nil && bytes.Equal(id, make([]byte, 16))
}

func (w *wire) ObserveBatch(_ context.Context, b gocql.ObservedBatch) {
	w.note("BATCH "+strings.Join(b.Statements, "; "), b.Host, b.Err)
}

func (w *wire) note(statement string, host *gocql.HostInfo, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	has := func(part string) bool { return strings.Contains(statement, part) }
	kind := "renew"
	switch {
	case has("UPDATE") && has(cqlname.HintTable): // the release log: a plain write
		return
	case !has(" IF "):
		w.reads++
		return
	case has(cqlname.OwnershipTable) && has("SET fence"):
		kind = "claim"
	case has(cqlname.OwnershipTable):
		kind = "release"
	case has("INSERT"):
		kind = "open"
	case has("DELETE"):
		kind = "end"
	case has("dead=true"):
		kind = "kill"
	case has("SET revoked"):
		kind = "revoke"
	}
	if kind == "renew" && host != nil && err == nil {
		w.renewer = host.ConnectAddress().String()
	}
	if w.lwt == nil {
		w.lwt = map[string]int{}
	}
	w.lwt[kind]++
}

// take returns the counts since the last take.
func (w *wire) take() (lwt map[string]int, reads int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	lwt, reads = w.lwt, w.reads
	w.lwt, w.reads = nil, 0
	if lwt == nil {
		lwt = map[string]int{}
	}
	return lwt, reads
}

func (w *wire) lastRenewer() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.renewer
}

// events counts what happened to a process's tenures.
type events struct {
	mu          sync.Mutex
	transitions map[ownership.State]int
	renewals    map[ownership.Outcome]int
	late        []string // Suspect or Lost later than it should have been
	since       map[*ownership.Tenure]time.Time
}

func (e *events) OnTransition(tr ownership.Transition) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.transitions == nil {
		e.transitions, e.since = map[ownership.State]int{}, map[*ownership.Tenure]time.Time{}
	}
	e.transitions[tr.To]++
	e.since[tr.Tenure] = time.Now()
	if tr.To == ownership.Suspect && tr.Remaining < -100*time.Millisecond {
		e.late = append(e.late, fmt.Sprintf("%s suspect %v after its safe deadline", tr.Tenure.Resource(), -tr.Remaining))
	}
}

func (e *events) OnRenewal(r ownership.RenewalEvent) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.renewals == nil {
		e.renewals = map[ownership.Outcome]int{}
	}
	e.renewals[r.Outcome]++
}

func (e *events) count(s ownership.State) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.transitions[s]
}

func (e *events) renewed() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.renewals[ownership.Applied]
}

// acquire gets a resource or ends the test.
func acquire(t testing.TB, p *process, resource string) *ownership.Tenure {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	tn, err := p.Acquire(ctx, resource)
	if err != nil {
		t.Fatal(err)
	}
	return tn
}
