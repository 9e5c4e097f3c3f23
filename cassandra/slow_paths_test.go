package cassandra

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// slowPath is a process with default settings and a journal. It reaches three nodes through a link and a firewall.
type slowPath struct {
	*testing.T
	fake    *cqlfake.Cluster
	link    *slowlink.Link
	db      *Client
	journal *Journal

	queueTime   atomic.Int64 // How long the nodes' queues hold a request; see forgettableConn.
	dialTime    atomic.Int64
	isFull      atomic.Bool // The nodes close each new connection.
	unreachable sync.Map    // The addresses whose packets are dropped.

	mu       sync.Mutex
	conns    []*forgettableConn
	warnings []string
}

// forgettableConn discards all writes once the firewall has forgotten it. It also imitates the queue of a node, in which only the
// requests after STARTUP wait.
type forgettableConn struct {
	net.Conn
	queueTime                         *atomic.Int64
	isForgotten, isClosed, hasStarted atomic.Bool
}

func (c *forgettableConn) Write(p []byte) (int, error) {
	if c.isForgotten.Load() {
		return len(p), nil
	}
	const opcodeOffset, opcodeStartup = 4, 1
	if wait := time.Duration(c.queueTime.Load()); wait > 0 && c.hasStarted.Load() {
		frame := bytes.Clone(p)
		time.AfterFunc(wait, func() { _, _ = c.Conn.Write(frame) })
		return len(p), nil
	}
	if p[opcodeOffset] == opcodeStartup {
		c.hasStarted.Store(true)
	}
	return c.Conn.Write(p)
}

func (c *forgettableConn) Close() error {
	c.isClosed.Store(true)
	return c.Conn.Close()
}

func onSlowPath(t *testing.T, test func(*slowPath)) {
	onSlowPathWith(t, func(*gocql.ClusterConfig) {}, test)
}

func onSlowPathWith(t *testing.T, configure func(*gocql.ClusterConfig), test func(*slowPath)) {
	testutil.Bubble(t, func(t *testing.T) {
		p := &slowPath{T: t, fake: cqlfake.Start(t, cqlfake.Options{Nodes: 3})}
		p.link = slowlink.New(t, slowlink.Config{RoundTrip: 2 * time.Millisecond})
		// A session that sees its keyspace being created can wait for a mutex of gocql, which would stop virtual time.
		setup := openClient(t, p.fake.ClusterConfig(), testConfig())
		testutil.Must(t, setup.ChangeSchema(t.Context(), "CREATE TABLE app.blobs (k text PRIMARY KEY, v blob)", CreateJournalTable("app")))
		testutil.Must(t, setup.Close(t.Context()))
		cluster := p.fake.ClusterConfig()
		cluster.Dialer = p
		cluster.Logger = log.New(io.Discard, "", 0)
		configure(cluster)
		cfg := testConfig()
		cfg.Hooks = ownership.Hooks{p}
		p.db = openClient(t, cluster, cfg)
		var err error
		p.journal, err = p.db.Journal(t.Context(), "blobs")
		testutil.Must(t, err)
		test(p)
		p.fake.Heal()
		p.link.SetRate(0)
	})
}

func (p *slowPath) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if _, found := p.unreachable.Load(address); found {
		return nil, &net.OpError{Op: "dial", Net: network, Err: cmp.Or(retry.Sleep(ctx, connectTimeout), os.ErrDeadlineExceeded)}
	}
	if err := retry.Sleep(ctx, time.Duration(p.dialTime.Load())); err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	conn, err := p.link.Dialer(p.fake.DialContext)(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if p.isFull.Load() {
		_ = conn.Close()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	remote := net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address))
	forgettable := &forgettableConn{Conn: addressedConn{conn, remote}, queueTime: &p.queueTime}
	p.conns = append(p.conns, forgettable)
	return forgettable, nil
}

func (p *slowPath) OnTrouble(e ownership.TroubleEvent) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if e.Kind == ownership.TroubleWaiting {
		p.warnings = append(p.warnings, e.Err.Error())
	}
}

func (p *slowPath) slowNodeWarnings() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return strings.Join(p.warnings, "\n")
}

func (p *slowPath) openConns() (open []*forgettableConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range p.conns {
		if !conn.isClosed.Load() {
			open = append(open, conn)
		}
	}
	return open
}

// dropPackets cuts the path to some nodes without a reset.
func (p *slowPath) dropPackets(nodes ...*cqlfake.Node) {
	for _, node := range nodes {
		p.unreachable.Store(node.Address(), true)
		for _, conn := range p.connsTo(node) {
			conn.isForgotten.Store(true)
		}
	}
}

func (p *slowPath) connsTo(node *cqlfake.Node) []*forgettableConn {
	return slices.DeleteFunc(p.openConns(), func(conn *forgettableConn) bool { return conn.RemoteAddr().String() != node.Address() })
}

func (p *slowPath) within(limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(p.Context(), limit)
	p.Cleanup(cancel)
	return ctx
}

func (p *slowPath) lead() (*ownership.Tenure, *JournalWriter) {
	p.Helper()
	tenure, err := p.db.Acquire(p.within(time.Minute), "leader")
	testutil.Must(p, err)
	w, err := p.journal.TakeOver(p.within(time.Minute), tenure, "leader")
	testutil.Must(p, err)
	return tenure, w
}

func (p *slowPath) takeOver(ctx context.Context, name string, token ownership.Token) (*JournalWriter, error) {
	return p.journal.TakeOverAs(ctx, fence.Stamp{Resource: name, Owner: "o", Token: token}, name)
}

const putBlob = "UPDATE app.blobs SET v = ? WHERE k = ?"

func writeBlob(ctx context.Context, w *JournalWriter, key string, bytes int) error {
	_, err := w.Write(ctx, CQL(putBlob, make([]byte, bytes), key))
	return err
}

// forEachShard calls f for all shards at once.
func (p *slowPath) forEachShard(shards int, f func(name string) error) {
	p.Helper()
	var calls sync.WaitGroup
	for i := range shards {
		calls.Go(func() {
			if err := f(fmt.Sprint("shard-", i)); err != nil {
				p.Errorf("shard %d: %v", i, err)
			}
		})
	}
	calls.Wait()
}

// countWrites writes for a period, and returns the number of accepted writes.
func (p *slowPath) countWrites(w *JournalWriter, period time.Duration) (accepted int) {
	for ctx := p.within(period); writeBlob(ctx, w, "k", 10) == nil; accepted++ {
		time.Sleep(100 * time.Millisecond)
	}
	return accepted
}

// coordinatorOf returns the node that gets a journal's next commit.
func (p *slowPath) coordinatorOf(w *JournalWriter) *cqlfake.Node {
	p.Helper()
	var node atomic.Pointer[cqlfake.Node]
	p.fake.Observe(func(r cqlfake.Request) {
		if r.Conditional() && r.Statements[0].Table == cqlname.JournalTable {
			node.Store(r.Node)
		}
	})
	defer p.fake.Observe(nil)
	testutil.Must(p, writeBlob(p.within(time.Minute), w, "k", 10))
	return node.Load()
}
