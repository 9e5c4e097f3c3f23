package txn

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Where kfake is more lenient than brokers, as far as transactions go: InitProducerID
// accepts any epoch up to the current one, so that a zombie's re-initialisation works
// (strictEpochs makes up for that); there is no CONCURRENT_TRANSACTIONS, as
// transactions end at once (tests make up the answer). What rests on either is shown
// on real brokers, in integration.

// fakeGrant is a grant without a group's client: its tenure is what the test says.
type fakeGrant struct {
	driver *ownership.Driver

	mu       sync.Mutex
	captured txnclient.GroupMeta
	follow   func() txnclient.GroupMeta // instead of captured
	gone     bool
	doubts   []error
	onDoubt  func(*fakeGrant)
}

func newFakeGrant(token ownership.Token, meta txnclient.GroupMeta) *fakeGrant {
	s := &fakeGrant{captured: meta}
	s.driver = ownership.NewDriver(ownership.DriverConfig{Resource: "orders/0", Owner: ownership.NewOwner("w"), Token: token})
	s.hold()
	return s
}

func (s *fakeGrant) hold() {
	now := s.driver.Now()
	s.driver.Confirm(now.Add(time.Hour), now.Add(2*time.Hour))
}

func (s *fakeGrant) Tenure() *ownership.Tenure { return s.driver.Tenure() }

func (s *fakeGrant) Assignment() uint64 { return 1 }

func (s *fakeGrant) LogPosition() int64 { return 0 }

func (s *fakeGrant) EvictionError() error {
	if err := s.Tenure().Err(); errors.Is(err, ownership.ErrRefused) {
		return err
	}
	return nil
}

func (s *fakeGrant) GroupMeta() (txnclient.GroupMeta, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.follow != nil {
		return s.follow(), !s.gone
	}
	return s.captured, !s.gone
}

func (s *fakeGrant) set(m txnclient.GroupMeta) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.captured = m
}

// lose ends the tenure as the session does.
func (s *fakeGrant) lose(cause error) {
	s.mu.Lock()
	s.gone = true
	s.mu.Unlock()
	s.driver.Lose(cause)
}

func (s *fakeGrant) Revalidate(cause error) {
	s.driver.Doubt(cause)
	s.mu.Lock()
	s.doubts = append(s.doubts, cause)
	do := s.onDoubt
	s.mu.Unlock()
	if do != nil {
		go do(s)
	}
}

func (s *fakeGrant) doubted() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.doubts)
}

// lossyNet loses requests, or their answers, of one kind each.
type lossyNet struct {
	virtual kfake.VirtualNetwork
	mu      sync.Mutex
	plan    map[kmsg.Key][]loss
	seen    map[kmsg.Key]int
	lost    func() // called for each request that is lost; may be nil
}

type loss uint8

const (
	pass loss = iota
	loseRequest
	loseAnswer
)

func (n *lossyNet) next(key kmsg.Key, losses ...loss) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.plan[key] = losses
}

func (n *lossyNet) count(key kmsg.Key) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.seen[key]
}

func (n *lossyNet) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := n.virtual.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &lossyConn{Conn: c, n: n}, nil
}

type lossyConn struct {
	net.Conn
	n    *lossyNet
	mu   sync.Mutex
	deaf bool
}

func (c *lossyConn) Write(b []byte) (int, error) {
	var what loss
	if len(b) >= 6 {
		key := kmsg.Key(binary.BigEndian.Uint16(b[4:]))
		c.n.mu.Lock()
		c.n.seen[key]++
		if p := c.n.plan[key]; len(p) > 0 {
			what, c.n.plan[key] = p[0], p[1:]
		}
		lost := c.n.lost
		c.n.mu.Unlock()
		if what == loseRequest && lost != nil {
			lost()
		}
	}
	switch what {
	case loseRequest:
		c.Close()
		return 0, io.ErrClosedPipe
	case loseAnswer:
		c.mu.Lock()
		c.deaf = true
		c.mu.Unlock()
	}
	return c.Conn.Write(b)
}

func (c *lossyConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.deaf {
		c.Close()
		return 0, io.ErrUnexpectedEOF
	}
	return n, err
}

// txnFixture is a cluster with a group that has one member, and a fence.
type txnFixture struct {
	t       testing.TB
	c       *kfake.Cluster
	opts    []kgo.Opt
	net     *lossyNet
	member  *kgo.Client
	fence   *Fence
	verdict verdictHook
}

type verdictHook struct {
	kafkatest.Troubles
	mu       sync.Mutex
	verdicts []fence.Verdict
	unknowns []ownership.UnknownEvent
}

func (h *verdictHook) OnVerdict(e fence.VerdictEvent) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.verdicts = append(h.verdicts, e.Verdict)
}

func (h *verdictHook) OnUnknown(e ownership.UnknownEvent) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.unknowns = append(h.unknowns, e)
}

// eachProtocol runs a test on brokers with transactions of each version.
func eachProtocol(t *testing.T, run func(t *testing.T, s *txnFixture)) {
	for name, v := range kafkatest.Protocols {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newTxnFixture(t, Config{}, kfake.MaxVersions(v))
				if want := name == "version 2"; s.fence.client.V2 != want {
					t.Fatalf("version 2: %v, want %v", s.fence.client.V2, want)
				}
				run(t, s)
			})
		})
	}
}

// newTxnFixture is for a bubble of testing/synctest.
func newTxnFixture(t *testing.T, cfg Config, kopts ...kfake.Opt) *txnFixture {
	t.Helper()
	s := &txnFixture{t: t, net: &lossyNet{plan: map[kmsg.Key][]loss{}, seen: map[kmsg.Key]int{}}}
	s.c, s.opts = fakeBrokers(t, 3, append(kopts, kfake.Ports(9001, 9002, 9003), kfake.ListenFn(s.net.virtual.Listen), kfake.SeedTopics(4, "orders", "out"), kfake.SeedTopics(1, "payments-claims"),
		kfake.BrokerConfigs(map[string]string{"group.initial.rebalance.delay.ms": "0"}))...)
	s.opts = slices.Clip(append(s.opts, kgo.Dialer(s.net.virtual.DialContext), kgo.DisableClientMetrics()))
	s.strictEpochs()
	var err error
	s.member, err = kgo.NewClient(append(s.opts, kgo.ConsumerGroup("payments"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.member.Close)
	for s.live().Generation < 1 {
		time.Sleep(time.Millisecond)
	}
	s.fence = s.newFence(cfg)
	return s
}

// newFence is another process's fence.
func (s *txnFixture) newFence(cfg Config) *Fence {
	s.t.Helper()
	of := testGroup(ownership.Hooks{&s.verdict})
	of.Timing.RequestTimeout = 2 * time.Second
	f, err := Open(s.ctx(), of, cfg, append(s.opts, kgo.Dialer(s.net.dial))...)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(f.Close)
	return f
}

func (s *txnFixture) ctx() context.Context {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	s.t.Cleanup(cancel)
	return ctx
}

func (s *txnFixture) live() txnclient.GroupMeta {
	member, generation := s.member.GroupMetadata()
	return txnclient.GroupMeta{Member: member, Generation: generation}
}

// rebalance moves the group's generation on.
func (s *txnFixture) rebalance() txnclient.GroupMeta {
	old := s.live()
	s.member.ForceRebalance()
	for i := 1; s.live().Generation <= old.Generation; i++ {
		if time.Sleep(time.Millisecond); i%2000 == 0 {
			s.member.ForceRebalance()
		}
	}
	return s.live()
}

// writer takes the slot over for a new tenure.
func (s *txnFixture) writer(token ownership.Token) (*Writer, *fakeGrant) {
	s.t.Helper()
	g := newFakeGrant(token, s.live())
	w, err := s.fence.TakeOverSlot(s.ctx(), g, "orders/0")
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { g.lose(ownership.ErrClosed) })
	return w, g
}

// watchEpochs records the producer id and epoch of every request that can open a transaction. wasUsed looks them up.
//
// strictEpochs needs this to work around kfake. When a Produce request has a stale epoch, kfake opens a transaction in the current
// epoch before it rejects the batch. A real broker opens none. So an Ongoing transaction counts only if a request has used its epoch.
func (s *txnFixture) watchEpochs() (wasUsed func(producerID int64, epoch int16) bool) {
	type producerEpoch struct {
		id    int64
		epoch int16
	}
	var used sync.Map
	record := func(kreq kmsg.Request) (kmsg.Response, error, bool) {
		var from producerEpoch
		switch req := kreq.(type) {
		case *kmsg.ProduceRequest:
			var batch kmsg.RecordBatch
			_ = batch.ReadFrom(req.Topics[0].Partitions[0].Records)
			from = producerEpoch{batch.ProducerID, batch.ProducerEpoch}
		case *kmsg.AddPartitionsToTxnRequest:
			from = producerEpoch{req.ProducerID, req.ProducerEpoch}
		case *kmsg.AddOffsetsToTxnRequest:
			from = producerEpoch{req.ProducerID, req.ProducerEpoch}
		case *kmsg.TxnOffsetCommitRequest:
			from = producerEpoch{req.ProducerID, req.ProducerEpoch}
		}
		used.Store(from, true)
		return nil, nil, false
	}
	for _, key := range []kmsg.Key{kmsg.Produce, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit} {
		s.c.ControlKey(int16(key), record)
	}
	return func(producerID int64, epoch int16) bool {
		_, found := used.Load(producerEpoch{producerID, epoch})
		return found
	}
}

// strictEpochs makes InitProducerID refuse a stale epoch, as brokers do.
func (s *txnFixture) strictEpochs() {
	cl, err := kgo.NewClient(s.opts...)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(cl.Close)
	a := kadm.NewClient(cl)
	wasUsed := s.watchEpochs()
	s.c.ControlKey(int16(kmsg.InitProducerID), func(kreq kmsg.Request) (kmsg.Response, error, bool) {
		req := kreq.(*kmsg.InitProducerIDRequest)
		if req.ProducerID < 0 {
			return nil, nil, false
		}
		var now kadm.DescribedTransaction
		s.c.SleepControl(func() {
			found, err := a.DescribeTransactions(s.t.Context(), *req.TransactionalID)
			if err == nil {
				now = found[*req.TransactionalID]
			}
		})
		// A producer fences itself, too, by asking within its transaction: with version 1, and on Kafka 4.0.0.
		within := now.State == "Ongoing" && wasUsed(now.ProducerID, now.ProducerEpoch)
		if now.ProducerID == req.ProducerID && now.ProducerEpoch == req.ProducerEpoch && !within {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		resp.ErrorCode = kerr.ProducerFenced.Code
		if within { // The coordinator aborts the transaction under the next epoch, whoever asks.
			unconditional := *req
			unconditional.ProducerID = -1
			unconditional.ProducerEpoch = -1
			s.c.SleepControl(func() { _, _ = unconditional.RequestWith(s.t.Context(), cl) })
			resp.ErrorCode = kerr.ConcurrentTransactions.Code
		}
		s.c.KeepControl()
		return resp, nil, true
	})
}

func text(values ...string) (records []*kgo.Record) {
	for _, v := range values {
		records = append(records, &kgo.Record{Topic: "out", Value: []byte(v)})
	}
	return records
}

func (w *Writer) stats() (stats groupcommit.Stats) {
	w.queue.Inspect(func(s groupcommit.Stats) { stats = s })
	return stats
}

func (s *txnFixture) committed(topic string) map[string]int {
	s.t.Helper()
	return kafkatest.Committed(s.t, s.opts, topic)
}

func testGroup(hooks ownership.Hooks) Group {
	return Group{Name: "payments", ClaimsTopic: "payments-claims", Timing: ownership.Timing{}.WithDefaults(), Hooks: hooks}
}

// fakeBrokers starts kfake. It is more lenient than brokers: it has no in-sync
// replicas, no unclean elections, keeps no setting of them, and loses no tail.
func fakeBrokers(t *testing.T, brokers int, opts ...kfake.Opt) (*kfake.Cluster, []kgo.Opt) {
	t.Helper()
	c, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(brokers), kfake.SeedTopics(1, "payments")}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, []kgo.Opt{kgo.SeedBrokers(c.ListenAddrs()...)}
}

func testContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// wantRefusal checks that a write is not applied, and whether Run would retry it.
func wantRefusal(t *testing.T, w *Writer, r *kgo.Record, recoverable bool) {
	t.Helper()
	v, err := w.Write(t.Context(), r)
	if v != fence.NotApplied || errors.Is(err, ownership.ErrRecoverable) != recoverable {
		t.Errorf("got %v, %v; want recoverable = %v", v, err, recoverable)
	}
}

func wantAccepted(t *testing.T, w *Writer, r *kgo.Record) {
	t.Helper()
	if _, err := w.Write(t.Context(), r); err != nil {
		t.Fatal(err)
	}
}

// gate holds requests of some kinds up, before the brokers look at them.
type gate struct {
	mu   sync.Mutex
	shut chan struct{} // closed when it opens; nil: open
}

// newGate makes an open gate for the requests that pass says.
func newGate(c *kfake.Cluster, pass func(kmsg.Request) bool, keys ...kmsg.Key) *gate {
	g := &gate{}
	for _, k := range keys {
		c.ControlKey(int16(k), func(r kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			g.mu.Lock()
			shut := g.shut
			if pass != nil && !pass(r) {
				shut = nil
			}
			g.mu.Unlock()
			if shut != nil {
				c.SleepControl(func() { <-shut })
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
