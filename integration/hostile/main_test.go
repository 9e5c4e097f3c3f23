// Package hostile_test shows that the Cassandra adapter finds the truth through a
// network that loses answers, breaks connections and delivers requests late: every
// operation under every fault, a long run under random loss, and the race of a
// renewal against a death certificate. All of it runs on a real three-node cluster
// behind the proxies of package faultproxy.
//
// TENURE_SIZE=full chooses the long runs; TENURE_SERVER=fake puts cqlfake in place
// of the cluster, for those who change these tests: it shows nothing about
// Cassandra.
package hostile_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

func TestMain(m *testing.M) { os.Exit(cluster.Run(m)) }

// bed is a cluster with the tables of a test, seen directly.
type bed struct {
	addresses []string // host:port
	id        string   // for names of resources that no other run has
	protocol  *faultproxy.CQL
	// Ownership with a bucket for each resource, whose rows are deleted, and with
	// shared ones, whose rows stay as markers.
	single, shared cassandra.Config
	// Sessions past the proxies.
	direct *gocql.Session
}

// userTable is fenced; it is in the keyspace of bed.single.
const userTable = "shard"

// keyspaces is the name of those on the cluster, once they are there: creating
// them takes a busy machine half a minute. Tests use resources of their own.
var keyspaces string

func newBed(t testing.TB) *bed {
	t.Helper()
	b := &bed{protocol: faultproxy.NewCQL(), id: fmt.Sprint(time.Now().UnixNano() / 1e6)}
	fake := os.Getenv("TENURE_SERVER") == "fake"
	if fake {
		b.addresses = cqlfake.Start(t, cqlfake.Options{Nodes: 3, Listen: "127.0.83.1:0"}).Addresses()
	} else {
		for _, a := range (cluster.Cassandra{}).ForTest(t).Addresses() {
			if _, _, err := net.SplitHostPort(a); err != nil {
				a = net.JoinHostPort(a, "9042")
			}
			b.addresses = append(b.addresses, a)
		}
	}
	base := keyspaces
	if base == "" {
		base = "hostile_" + b.id
	}
	replicas := min(len(b.addresses), 3)
	b.single = cassandra.Config{
		Keyspace: base + "_a", Replication: map[string]int{"datacenter1": replicas}, AllowSingleReplica: replicas == 1,
		PollEvery: 100 * time.Millisecond,
	}
	b.shared = b.single
	b.shared.Keyspace, b.shared.Buckets = base+"_b", cassandra.MaxBuckets                  // few meet in one
	b.direct = b.connect(t, nil, func(c *gocql.ClusterConfig) { c.Timeout = time.Minute }) // a busy machine is slow at the schema
	if base == keyspaces {
		return b
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	for _, cfg := range []cassandra.Config{b.single, b.shared} {
		if err := cassandra.CreateSchema(ctx, b.direct, cfg); err != nil {
			t.Fatal(err)
		}
	}
	for _, s := range []string{
		fmt.Sprintf("CREATE TABLE %s.%s (id text, item int, value text, PRIMARY KEY (id, item))", b.single.Keyspace, userTable),
		cassandra.AddColumns(b.single.Keyspace, userTable),
	} {
		if err := b.direct.Query(s).Exec(); err != nil {
			t.Fatal(err)
		}
	}
	if fake { // which ends with the test
		requestTimeout = 150 * time.Millisecond
		return b
	}
	keyspaces = base
	insert := fmt.Sprintf("INSERT INTO %s.%s (id, item) VALUES (?, 0) IF NOT EXISTS", b.single.Keyspace, userTable)
	requestTimeout = cluster.Patience(500*time.Millisecond, 1800*time.Millisecond, func() {
		_ = b.direct.Query(insert, gocql.TimeUUID().String()).RetryPolicy(cqldriver.NoRetry).Exec()
	})
	t.Logf("requests may take %v", requestTimeout)
	return b
}

// connect opens a session, through proxies if there are any. It ends with the test.
func (b *bed) connect(t testing.TB, through *faultproxy.Network, change func(*gocql.ClusterConfig)) *gocql.Session {
	t.Helper()
	c := gocql.NewCluster()
	for _, a := range b.addresses {
		host, port, _ := net.SplitHostPort(a)
		c.Hosts = append(c.Hosts, host)
		_, _ = fmt.Sscan(port, &c.Port)
	}
	c.Timeout = 5 * time.Second
	c.ConnectTimeout = 5 * time.Second
	c.NumConns = 1
	c.Logger = silent{}
	if user, password := os.Getenv("TENURE_TEST_CASSANDRA_USER"), os.Getenv("TENURE_TEST_CASSANDRA_PASSWORD"); user != "" {
		c.Authenticator = gocql.PasswordAuthenticator{Username: user, Password: password}
	}
	if through != nil {
		c.Dialer = through
	}
	if change != nil {
		change(c)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	s, err := cassandra.Connect(ctx, c, b.single)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

type silent struct{}

func (silent) Print(...any)          {}
func (silent) Printf(string, ...any) {}
func (silent) Println(...any)        {}

// world is one client behind proxies of its own, so that its faults are its own.
type world struct {
	*bed
	net     *faultproxy.Network
	session *gocql.Session
}

func (b *bed) world(t testing.TB, change func(*gocql.ClusterConfig)) *world {
	t.Helper()
	n, err := faultproxy.New(b.protocol, b.addresses...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Close)
	return &world{bed: b, net: n, session: b.connect(t, n, change)}
}

// owner is one process's Ownership, and what it told its hooks.
type owner struct {
	*lease.Ownership
	cfg    cassandra.Config
	events *events
}

// own makes an Ownership on a session. The tables are known to fit, so nothing is
// asked; it must be closed.
func own(t testing.TB, session *gocql.Session, cfg cassandra.Config, name string, timing ownership.Timing) *owner {
	t.Helper()
	store, err := cassandra.NewStore(session, cfg)
	if err != nil {
		t.Fatal(err)
	}
	e := &events{open: map[string]int{}}
	o, err := lease.New(lease.Config{Store: store, Owner: name, Timing: timing, PollEvery: cfg.PollEvery, Hooks: ownership.Hooks{e}})
	if err != nil {
		t.Fatal(err)
	}
	return &owner{Ownership: o, cfg: cfg, events: e}
}

// events are what an Ownership told.
type events struct {
	mu       sync.Mutex
	open     map[string]int // unknown outcomes that are not resolved, by what they were of
	unknowns int
	renewed  int64 // renewals applied in the session
	losses   []error
	states   map[ownership.State]int

	lost       map[string]int // tenures, by why
	allRenewed int            // over all sessions
	also       sessionHooks   // that hear of sessions, too
}

type sessionHooks interface {
	ownership.HookRenewal
	ownership.HookSession
}

func (e *events) OnUnknown(u ownership.UnknownEvent) {
	e.mu.Lock()
	defer e.mu.Unlock()
	key := u.Op + " " + u.Resource
	if u.Resolved == ownership.Unknown {
		e.unknowns++
		e.open[key] = 1
	} else {
		delete(e.open, key)
	}
}

func (e *events) OnRenewal(r ownership.RenewalEvent) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if r.Outcome == ownership.Applied {
		e.renewed++
		e.allRenewed++
	}
	if e.also != nil {
		e.also.OnRenewal(r)
	}
}

func (e *events) OnTransition(tr ownership.Transition) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.states == nil {
		e.states = map[ownership.State]int{}
	}
	e.states[tr.To]++
	if tr.To != ownership.Lost {
		return
	}
	if e.lost == nil {
		e.lost = map[string]int{}
	}
	switch {
	case errors.Is(tr.Cause, ownership.ErrReleased):
		e.lost["given back while in doubt"]++
	case errors.Is(tr.Cause, ownership.ErrRefused), errors.Is(tr.Cause, ownership.ErrExpired):
		e.lost["with its session"]++
	case errors.Is(tr.Cause, ownership.ErrClosed):
		e.lost["closed while in doubt"]++
	default:
		e.lost[fmt.Sprint(tr.Cause)]++
	}
}

func (e *events) OnSession(s ownership.SessionEvent) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if s.Open {
		e.renewed = 0
	} else if s.Cause != nil {
		e.losses = append(e.losses, s.Cause)
	}
	if e.also != nil {
		e.also.OnSession(s)
	}
}

// inDoubt reports whether an outcome of the operation is still open.
func (e *events) inDoubt(op string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	for key := range e.open {
		if len(key) >= len(op) && key[:len(op)] == op {
			return true
		}
	}
	return false
}

func (e *events) renewals() int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.renewed
}

// limit bounds every wait for something that must come: a hang is longer.
const limit = 45 * time.Second

var errHang = errors.New("it hangs")

// until waits for a condition.
func until(ctx context.Context, what string, ok func() (bool, error)) error {
	deadline := time.NewTimer(limit)
	defer deadline.Stop()
	tick := time.NewTicker(15 * time.Millisecond)
	defer tick.Stop()
	for {
		done, err := ok()
		if err != nil || done {
			return err
		}
		select {
		case <-tick.C:
		case <-deadline.C:
			return fmt.Errorf("%w: after %v still not: %s", errHang, limit, what)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
