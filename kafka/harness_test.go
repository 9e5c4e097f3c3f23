package kafka

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/clock"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/ownership"
)

// world is a cluster with the claims topic of the group that its nodes join.
type world struct {
	*kafkatest.World
	cfg Config
}

// newWorld starts three brokers with the claims topic, and a work topic of so many
// partitions.
func newWorld(t testing.TB, partitions int, opts ...kfake.Opt) *world {
	t.Helper()
	w := &world{World: kafkatest.NewWorld(t, partitions, opts...)}
	w.cfg = Config{Group: "g", Topics: []string{"work"}, Owner: "o"}
	w.cfg.Timing.Drain = 5 * time.Second
	if err := CreateClaimsTopic(w.Ctx(), w.cfg, w.Opts(w.Net.DialContext)...); err != nil {
		t.Fatal(err)
	}
	return w
}

func testCancel(w *world) (context.Context, context.CancelFunc) { return context.WithCancel(w.Ctx()) }

// node is one process: an Ownership, its clock, its network, and what its hooks heard.
type node struct {
	*Ownership
	*kafkatest.Process
	w      *world
	clock  clock.Manual
	timing ownership.Timing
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
	testutil.Must(n.w.T, err)
	return log
}

// start starts a process; change may alter its configuration.
func (w *world) start(name string, change ...func(*Config, *slotgroup.Role)) *node {
	w.T.Helper()
	n, err := w.tryStart(name, change...)
	if err != nil {
		w.T.Fatal(err)
	}
	return n
}

func (w *world) tryStart(name string, change ...func(*Config, *slotgroup.Role)) (*node, error) {
	n := &node{w: w, Process: kafkatest.NewProcess(name)}
	cfg, with := w.cfg, slotgroup.Role{}
	cfg.Owner, cfg.clock = name, n.clock.Clock()
	for _, c := range change {
		c(&cfg, &with)
	}
	cfg.Hooks = append(cfg.Hooks, n)
	var err error
	n.Ownership, err = openWith(w.Ctx(), cfg, with, w.Opts(n.Link.Dialer(w.Dial))...)
	if err != nil {
		return nil, err
	}
	n.timing = n.cfg.Timing
	n.CloseAfterTest(w.T, time.Second, n.Close)
	return n, nil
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

// acquire acquires a slot or fails the test.
func (n *node) acquire(slot string) *ownership.Tenure {
	n.w.T.Helper()
	t, err := n.Acquire(n.w.Ctx(), slot)
	if err != nil {
		n.w.T.Fatalf("%s: %v", n.Name, err)
	}
	return t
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
