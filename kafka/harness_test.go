package kafka

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/clock"
	"github.com/tenure-go/tenure/internal/testutil"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/ownership"
)

// world is kfake on a network within the process, for a bubble of testing/synctest.
//
// kfake is more lenient than brokers: it has no in-sync replicas and loses no tail,
// and of a group it keeps all that a broker does, but on one clock.
//
// It miscounts who has joined once a member joins again, or is gone, while its SyncGroup
// waits for the leader's: as after a cut. That rebalance ends by its timeout alone, which
// begins anew with each JoinGroup, so a group may never be stable again. No broker does that.
type world struct {
	t       testing.TB
	net     kfake.VirtualNetwork
	cluster *kfake.Cluster
	cfg     Config
	dial    dialer // used by nodes
}

// newWorld starts three brokers with the claims topic, and a work topic of so many
// partitions.
func newWorld(t testing.TB, partitions int, opts ...kfake.Opt) *world {
	t.Helper()
	w := &world{t: t}
	w.dial = w.net.DialContext
	opts = append([]kfake.Opt{
		kfake.NumBrokers(3), kfake.Ports(9001, 9002, 9003), kfake.ListenFn(w.net.Listen), kfake.SeedTopics(int32(partitions), "work"),
	}, opts...)
	c, err := kfake.NewCluster(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	w.cluster = c
	w.cfg = Config{Group: "g", Topics: []string{"work"}, Owner: "o"}
	w.cfg.Timing.Drain = 5 * time.Second
	if err := CreateClaimsTopic(w.ctx(), w.cfg, w.opts(w.net.DialContext)...); err != nil {
		t.Fatal(err)
	}
	return w
}

func (w *world) ctx() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	w.t.Cleanup(cancel)
	return ctx
}

func testCancel(w *world) (context.Context, context.CancelFunc) { return context.WithCancel(w.ctx()) }

type dialer func(ctx context.Context, network, address string) (net.Conn, error)

func (w *world) opts(dial dialer) []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers(w.cluster.ListenAddrs()...), kgo.Dialer(dial), kgo.DisableClientMetrics()}
}

// node is one process: an Ownership, its clock, its network, and what its hooks heard.
type node struct {
	*Ownership
	w      *world
	name   string
	clock  clock.Manual
	link   link
	timing ownership.Timing

	mu     sync.Mutex
	events []string
	states map[*ownership.Tenure][]ownership.State
	seen   []ownership.Transition
}

// openWith is New with a role for the slot mode.
func openWith(ctx context.Context, cfg Config, role slotgroup.Role, opts ...kgo.Opt) (*Ownership, error) {
	if cfg.queueMode() {
		return open(ctx, cfg, opts)
	}
	o, err := newOwnership(ctx, cfg, opts)
	if err == nil {
		_, err = o.startSlots(ctx, role)
	}
	return o, err
}

func (o *Ownership) probe() slotgroup.Probe { return o.member.(slotMember).Probe() }

func (o *Ownership) grantOf(t *ownership.Tenure) *slotgroup.Grant {
	return o.member.(slotMember).GrantOf(t)
}

// log returns the open claims log.
func (n *node) log() *claimlog.Log {
	log, err := n.member.Log()
	testutil.Must(n.w.t, err)
	return log
}

// start starts a process; change may alter its configuration.
func (w *world) start(name string, change ...func(*Config, *slotgroup.Role)) *node {
	w.t.Helper()
	n, err := w.tryStart(name, change...)
	if err != nil {
		w.t.Fatal(err)
	}
	return n
}

func (w *world) tryStart(name string, change ...func(*Config, *slotgroup.Role)) (*node, error) {
	n := &node{w: w, name: name, states: map[*ownership.Tenure][]ownership.State{}}
	cfg, with := w.cfg, slotgroup.Role{}
	cfg.Owner, cfg.clock = name, n.clock.Clock()
	for _, c := range change {
		c(&cfg, &with)
	}
	cfg.Hooks = append(cfg.Hooks, n)
	var err error
	n.Ownership, err = openWith(w.ctx(), cfg, with, w.opts(n.link.dialer(w.dial))...)
	if err != nil {
		return nil, err
	}
	n.timing = n.cfg.Timing
	w.t.Cleanup(func() {
		n.link.heal()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = n.Close(ctx)
		if w.t.Failed() {
			n.mu.Lock()
			defer n.mu.Unlock()
			for _, e := range n.events {
				w.t.Log(name, e)
			}
		}
	})
	return n, nil
}

func (n *node) OnTransition(tr ownership.Transition) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.seen = append(n.seen, tr)
	n.states[tr.Tenure] = append(n.states[tr.Tenure], tr.To)
	n.note("%s (token %d): %s → %s, %v left: %v", tr.Tenure.Resource(), tr.Tenure.Token(), tr.From, tr.To, tr.Remaining, tr.Cause)
}

func (n *node) OnRenewal(e ownership.RenewalEvent) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if e.Outcome != ownership.Applied {
		n.note("proof %s after %v, %v left: %v", e.Outcome, e.Latency, e.Remaining, e.Err)
	}
}

func (n *node) OnTrouble(e ownership.TroubleEvent) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.note("trouble with %s: %v", e.Resource, e.Err)
}

func (n *node) OnSession(e ownership.SessionEvent) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.note("session %s open %v: %v", e.Session, e.Open, e.Cause)
}

func (n *node) note(format string, args ...any) {
	if len(n.events) < 500 {
		n.events = append(n.events, time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
	}
}

func (n *node) OnClaim(e ownership.ClaimEvent) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.note("claim %v: %v", e.Outcome, e.Resources)
}

// heard counts the hook events whose description contains text.
func (n *node) heard(text string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return strings.Count(strings.Join(n.events, "\n"), text)
}

// entered returns the states that a tenure has entered.
func (n *node) entered(t *ownership.Tenure) []ownership.State {
	n.mu.Lock()
	defer n.mu.Unlock()
	return append([]ownership.State{}, n.states[t]...)
}

// assignedSlots returns what the group assigns to the process now.
func (n *node) assignedSlots() (list []string) {
	for name, s := range n.probe().Slots() {
		if s.Assigned {
			list = append(list, name)
		}
	}
	return list
}

// until waits for a condition.
func (w *world) until(what string, cond func() bool) {
	w.t.Helper()
	testutil.Until(w.t, 2*time.Minute, what, cond)
}

// acquire acquires a slot or fails the test.
func (n *node) acquire(slot string) *ownership.Tenure {
	n.w.t.Helper()
	t, err := n.Acquire(n.w.ctx(), slot)
	if err != nil {
		n.w.t.Fatalf("%s: %v", n.name, err)
	}
	return t
}

// link is a process's network: it can be cut, so that nothing arrives and nobody is
// told.
type link struct {
	mu    sync.Mutex
	dead  bool
	deaf  bool          // connections are made, and nothing else
	thawn chan struct{} // closed by heal
	conns map[*linkConn]struct{}
	sent  atomic.Int64 // writes
}

func (l *link) dialer(dial dialer) dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if err := l.wait(ctx.Done()); err != nil {
			return nil, err
		}
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		lc := &linkConn{Conn: c, l: l}
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.conns == nil {
			l.conns = map[*linkConn]struct{}{}
		}
		l.conns[lc] = struct{}{}
		return lc, nil
	}
}

func (l *link) cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dead, l.thawn = true, make(chan struct{})
}

// heal lets new connections through. Those of before are reset: what was written into
// them never arrived.
func (l *link) heal() {
	l.mu.Lock()
	if !l.dead {
		l.mu.Unlock()
		return
	}
	l.dead = false
	old := l.conns
	l.conns = nil
	close(l.thawn)
	l.mu.Unlock()
	for c := range old {
		_ = c.Close()
	}
}

// wait returns when the line is not cut.
func (l *link) wait(stop <-chan struct{}) error {
	for {
		l.mu.Lock()
		dead, thawn := l.dead, l.thawn
		l.mu.Unlock()
		if !dead {
			return nil
		}
		select {
		case <-thawn:
		case <-stop:
			return context.DeadlineExceeded
		}
	}
}

type linkConn struct {
	net.Conn
	l *link
}

func (c *linkConn) Write(b []byte) (int, error) {
	c.l.sent.Add(1)
	if c.l.isDead() {
		return len(b), nil // gone, and nobody is told
	}
	return c.Conn.Write(b)
}

func (c *linkConn) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		if err != nil || !c.l.isDead() {
			return n, err
		}
		// An answer that was on its way when the line was cut never comes. heal resets
		// the connection.
	}
}

func (c *linkConn) Close() error {
	c.l.mu.Lock()
	delete(c.l.conns, c)
	c.l.mu.Unlock()
	return c.Conn.Close()
}

// open returns how many connections there are.
func (l *link) open() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.conns)
}

func (l *link) isDead() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dead || l.deaf
}

// fakeBrokers starts kfake without sockets, for tests in virtual time. Unlike real brokers, kfake has no in-sync
// replicas or unclean elections, ignores their settings, and never truncates a log.
func fakeBrokers(t *testing.T, brokers int, opts ...kfake.Opt) (*kfake.Cluster, []kgo.Opt) {
	t.Helper()
	var network kfake.VirtualNetwork
	ports := []int{9001, 9002, 9003}[:brokers]
	defaults := []kfake.Opt{kfake.Ports(ports...), kfake.ListenFn(network.Listen), kfake.SeedTopics(1, "payments")}
	c, err := kfake.NewCluster(append(defaults, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, []kgo.Opt{kgo.SeedBrokers(c.ListenAddrs()...), kgo.Dialer(network.DialContext), kgo.DisableClientMetrics()}
}

func testContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func admin(t *testing.T, opts []kgo.Opt) *kadm.Client {
	t.Helper()
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return kadm.NewClient(cl)
}

// gate holds requests of some kinds up, before the brokers look at them.
type gate struct {
	w    *world
	mu   sync.Mutex
	shut chan struct{} // closed when it opens; nil: open
	met  int
}

// newGate makes an open gate for the requests that pass says.
func newGate(w *world, pass func(kmsg.Request) bool, keys ...kmsg.Key) *gate {
	g := &gate{w: w}
	for _, k := range keys {
		w.cluster.ControlKey(int16(k), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			g.mu.Lock()
			shut := g.shut
			if pass != nil && !pass(r) {
				shut = nil
			}
			if shut != nil {
				g.met++
			}
			g.mu.Unlock()
			if shut != nil {
				w.cluster.SleepControl(func() { <-shut })
			}
			return nil, nil, false
		})
	}
	return g
}

func (g *gate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.shut = make(chan struct{})
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.shut)
	g.shut = nil
}

func (g *gate) waiting() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.met
}
