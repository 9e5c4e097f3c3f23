package cassandra

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

func TestSlowCoordinatorIsLeftAndNamed(t *testing.T) {
	testutil.SkipIfShort(t)
	readsOtherNodes := func(r cqlfake.Request) bool { return len(r.Statements) > 0 && r.Statements[0].Keyspace == "app" }
	for name, fault := range map[string]cqlfake.Fault{
		"by 0.3 s":          {Kind: cqlfake.Everything, AnswerDelay: 300 * time.Millisecond},
		"by 1.5 s":          {Kind: cqlfake.Everything, AnswerDelay: 1500 * time.Millisecond},
		"by 3 s":            {Kind: cqlfake.Everything, AnswerDelay: 3 * time.Second},
		"towards its peers": {Delay: time.Second, If: readsOtherNodes},
	} {
		t.Run(name, func(t *testing.T) {
			onSlowPath(t, func(p *slowPath) {
				_, w := p.lead()
				usual := p.countWrites(w, 30*time.Second)
				fault.Node, fault.Times = p.coordinatorOf(w), -1
				slowness := p.fake.Inject(fault)
				if writes := p.countWrites(w, 30*time.Second); writes < usual*4/5 {
					p.Errorf("the leader made %d writes beside the slow node, and %d without it", writes, usual)
				}
				want := fmt.Sprintf("node %s is much slower", fault.Node.Address())
				warnings := p.slowNodeWarnings()
				if named := strings.Count(warnings, want); named == 0 || named != strings.Count(warnings, "is much slower") {
					p.Errorf("the warnings must all say %q:\n%s", want, warnings)
				}

				slowness.Remove()
				p.countWrites(w, 30*time.Second)
				if now := p.coordinatorOf(w); now != fault.Node {
					p.Errorf("node %s still coordinates after node %s has recovered", now.Address(), fault.Node.Address())
				}
			})
		})
	}
}

// slowCoordinatorFor delays each request to a journal's coordinator by 200 ms, until the period has passed. It returns that node at once.
func (p *slowPath) slowCoordinatorFor(w *JournalWriter, period time.Duration) *cqlfake.Node {
	node := p.coordinatorOf(w)
	pause := p.fake.Inject(cqlfake.Fault{Node: node, Delay: 200 * time.Millisecond, Times: -1})
	time.AfterFunc(period, pause.Remove)
	return node
}

func TestShortPauseKeepsTheCoordinator(t *testing.T) {
	onSlowPath(t, func(p *slowPath) {
		_, w := p.lead()
		node := p.slowCoordinatorFor(w, 700*time.Millisecond)
		p.countWrites(w, 2*time.Second)
		if p.coordinatorOf(w) != node {
			p.Error("a pause of under a second has moved the partition")
		}
	})
}

func TestPauseOfTwoSecondsIsNotReported(t *testing.T) {
	onSlowPath(t, func(p *slowPath) {
		_, w := p.lead()
		node := p.slowCoordinatorFor(w, 2*time.Second)
		p.countWrites(w, 6*time.Second)
		if warnings := p.slowNodeWarnings(); warnings != "" || p.coordinatorOf(w) != node {
			p.Errorf("the node must coordinate again, without a warning: %s", warnings)
		}
	})
}

func TestConnectionsThatAFirewallHasForgottenAreReplaced(t *testing.T) {
	testutil.SkipIfShort(t)
	for offset := range 5 {
		t.Run(fmt.Sprint("after ", offset, " s"), func(t *testing.T) {
			raiseConnectTimeout := func(cluster *gocql.ClusterConfig) { cluster.ConnectTimeout = 4 * time.Minute }
			onSlowPathWith(t, raiseConnectTimeout, func(p *slowPath) {
				tenure, w := p.lead()
				p.countWrites(w, time.Duration(2+offset)*time.Second)
				for _, conn := range p.openConns() {
					conn.isForgotten.Store(true)
				}
				began := time.Now()
				testutil.Must(p, writeBlob(p.within(time.Minute), w, "k", 10))
				if gap := time.Since(began); gap > 10*time.Second {
					p.Errorf("the write took %v", gap)
				}
				time.Sleep(time.Minute)
				if state := tenure.State(); state != ownership.Held {
					p.Errorf("the tenure is %v: %v", state, tenure.Err())
				}
			})
		})
	}
}

// The driver's Timeout is 11 s, so the plain driver completes this query.
func TestPausedNodesKeepTheirConnections(t *testing.T) {
	onSlowPath(t, func(p *slowPath) {
		query := func() error { return p.db.Session().Query(putBlob, []byte{1}, "k").Exec() }
		for range 3 {
			testutil.Must(p, query()) // Each node prepares the statement.
		}
		time.Sleep(time.Minute)
		conns := p.openConns()
		pause := p.fake.Inject(cqlfake.Fault{Kind: cqlfake.Everything, Delay: 10500 * time.Millisecond, Times: -1})
		testutil.Must(p, query())
		pause.Remove()
		for _, conn := range conns {
			if conn.isClosed.Load() {
				p.Fatal("a connection to a paused node was closed")
			}
		}
	})
}

// The plain driver completes these queries, because they take less than its Timeout.
func TestBusyNodesKeepTheirConnections(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, c := range map[string]struct {
		queue, timeout, dial time.Duration
		isFull               bool
	}{
		"5 s in the queue":            {queue: 5 * time.Second, timeout: 11 * time.Second},
		"10 s in the queue":           {queue: 10 * time.Second, timeout: 11 * time.Second},
		"50 s in the queue":           {queue: 50 * time.Second, timeout: time.Minute},
		"dials of 10 s":               {queue: 25 * time.Second, timeout: time.Minute, dial: 10 * time.Second},
		"at the limit of connections": {queue: 10 * time.Second, timeout: 11 * time.Second, isFull: true},
	} {
		t.Run(name, func(t *testing.T) {
			onSlowPathWith(t, func(cluster *gocql.ClusterConfig) { cluster.Timeout = c.timeout }, func(p *slowPath) {
				time.Sleep(time.Minute)
				conns := p.openConns()
				p.queueTime.Store(int64(c.queue))
				p.dialTime.Store(int64(c.dial))
				p.isFull.Store(c.isFull)
				for range 15 {
					testutil.Must(p, p.db.Session().Query(putBlob, []byte{1}, "k").Exec())
				}
				if slices.ContainsFunc(conns, func(conn *forgettableConn) bool { return conn.isClosed.Load() }) {
					p.Error("a connection to a busy node was closed")
				}
			})
		})
	}
}

func TestForgottenConnectionsAreReplacedOnASlowPath(t *testing.T) {
	onSlowPath(t, func(p *slowPath) {
		time.Sleep(time.Minute)
		conns := p.openConns()
		p.dialTime.Store(int64(5 * time.Second))
		p.fake.Inject(cqlfake.Fault{Kind: cqlfake.Everything, Delay: 3 * time.Second, Times: -1})
		for _, conn := range conns {
			conn.isForgotten.Store(true)
		}
		time.Sleep(21 * time.Second) // The probe begins after 7 s, and takes 11 s.
		if slices.ContainsFunc(conns, func(conn *forgettableConn) bool { return !conn.isClosed.Load() }) {
			p.Error("a forgotten connection is still open")
		}
	})
}

// The upload takes 10 s, in which the connection receives nothing, while a new one is answered at once.
func TestLongUploadKeepsItsConnection(t *testing.T) {
	onSlowPath(t, func(p *slowPath) {
		time.Sleep(time.Minute)
		p.link.SetRate(100_000)
		testutil.Must(p, p.db.Session().Query(putBlob, make([]byte, 1_000_000), "k").Exec())
	})
}

func TestFailedNodeCostsNoTenure(t *testing.T) {
	for name, c := range map[string]struct {
		fail    func(*slowPath, *cqlfake.Node)
		maxOpen time.Duration // for which its connections stay open
	}{
		"killed":      {func(_ *slowPath, node *cqlfake.Node) { node.Stop() }, time.Second},
		"unreachable": {func(p *slowPath, node *cqlfake.Node) { p.dropPackets(node) }, 21 * time.Second},
		"frozen": {func(p *slowPath, node *cqlfake.Node) {
			p.fake.Inject(cqlfake.Fault{Node: node, Kind: cqlfake.Everything, Answer: cqlfake.NoAnswer, Times: -1})
		}, 2 * time.Minute},
	} {
		for i := range 3 {
			t.Run(fmt.Sprint(name, "/node ", i), func(t *testing.T) {
				if i > 0 {
					testutil.FullOnly(t)
				}
				onSlowPath(t, func(p *slowPath) {
					tenure, w := p.lead()
					p.countWrites(w, 10*time.Second)
					node := p.fake.Nodes()[i]
					conns := p.connsTo(node)
					c.fail(p, node)
					var open, slowest time.Duration
					for failed := time.Now(); time.Since(failed) < 2*time.Minute; time.Sleep(time.Second) {
						began := time.Now()
						testutil.Must(p, writeBlob(p.within(time.Minute), w, "k", 10))
						slowest = max(slowest, time.Since(began))
						if slices.ContainsFunc(conns, func(conn *forgettableConn) bool { return !conn.isClosed.Load() }) {
							open = time.Since(failed)
						}
					}
					testutil.Figure(p, "the slowest write takes %.1f s, and the connections stay open for %.0f s", slowest.Seconds(), open.Seconds())
					if tenure.Context().Err() != nil || slowest > 5*time.Second || open > c.maxOpen {
						p.Errorf("the tenure is %v, the slowest write took %v, and a connection stayed open for %v", tenure.State(), slowest, open)
					}
				})
			})
		}
	}
}
