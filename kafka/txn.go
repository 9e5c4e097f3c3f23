package kafka

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// ErrFenced says that the transactional id of the slot was taken over. That is no
// proof of a newer owner: a transaction that took too long is ended in the same way,
// and so does a process that was owner once and took over late. The tenure is in
// doubt until the group confirms it; then take over again, and read again.
var ErrFenced = errors.New("the transactional id of the slot was taken over")

// errReplaced: this process took over again.
var errReplaced = fmt.Errorf("%w, by this process itself: use the newer Writer", ErrFenced)

// FenceConfig says how a [Fence] writes. The zero value is good.
type FenceConfig struct {
	// TransactionTimeout is when brokers end a transaction by themselves, of which its
	// owner says nothing more. Until then, or until there is a new owner, who reads only
	// what is committed waits for it. What brokers have not taken after three quarters of
	// it is given up. In whole milliseconds, from 1 s, at most the brokers'
	// transaction.max.timeout.ms (15 minutes by default). Default: Timing.TTL.
	TransactionTimeout time.Duration
	// MaxBatchBytes bounds what is sent to one partition at once, before compression,
	// and so a single record. It must not exceed max.message.bytes of the topics.
	// From 1,024 to 1 GiB. Default 1,000,012, which is just below what brokers take.
	MaxBatchBytes int
	// Compression are the codecs to compress batches with, in order of preference.
	// Default: none.
	Compression []kgo.CompressionCodec
	// Partitioner chooses the partition of each record. Default:
	// kgo.StickyKeyPartitioner(nil), which places keys as Kafka's own clients do. To
	// choose by Record.Partition, use kgo.ManualPartitioner().
	Partitioner kgo.Partitioner
}

func (c FenceConfig) withDefaults(ttl time.Duration) FenceConfig {
	if c.TransactionTimeout == 0 {
		c.TransactionTimeout = max(ttl, time.Second)
	}
	if c.MaxBatchBytes == 0 {
		c.MaxBatchBytes = 1_000_012
	}
	if c.Partitioner == nil {
		c.Partitioner = kgo.StickyKeyPartitioner(nil)
	}
	return c
}

func (c FenceConfig) validate() error {
	var faults []error
	if c.TransactionTimeout < time.Second || c.TransactionTimeout > math.MaxInt32*time.Millisecond || c.TransactionTimeout%time.Millisecond != 0 {
		faults = append(faults, ownership.Invalid("FenceConfig.TransactionTimeout", c.TransactionTimeout, "must be whole milliseconds, from 1 s", "leave it 0 for Timing.TTL"))
	}
	if c.MaxBatchBytes < 1<<10 || c.MaxBatchBytes > 1<<30 {
		faults = append(faults, ownership.Invalid("FenceConfig.MaxBatchBytes", c.MaxBatchBytes, "must be from 1024 to 1 GiB", "leave it 0 for what brokers take by default"))
	}
	if _, err := kgo.DefaultCompressor(c.Compression...); err != nil {
		faults = append(faults, ownership.Invalid("FenceConfig.Compression", "refused by kgo", "must name codecs", err.Error()))
	}
	return errors.Join(faults...)
}

// Fence writes into Kafka under tenures of one [Ownership]: whatever a process that
// is not the owner any more still sends, takes no effect.
//
// Each slot has a transactional id, the group's name, a slash and the slot:
// "payments/orders/7". Every write is a transaction of it that also commits an
// offset in the name of the group's member. The first keeps out those before the
// owner: their transactions are ended when it takes over. The second keeps out a
// process that was owner once and takes over late, for the group refuses it.
//
// A Fence has one client for all slots, so that its load cannot delay proofs. All
// methods are safe for concurrent use.
type Fence struct {
	cfg        FenceConfig
	group      string
	mark       topicPartition // whose offset is committed when there is no better one
	timeout    time.Duration  // of a request
	hooks      ownership.Hooks
	own        *Ownership // nil in tests of the parts
	cl         *kgo.Client
	v2         bool // transactions of version 2
	compressor kgo.Compressor
	topics     topicBook
	running    context.Context
	stop       context.CancelCauseFunc
	senders    sync.WaitGroup
	gone       chan struct{} // closed when Close is done

	mu      sync.Mutex
	closed  bool
	writers map[string]*Writer       // the newest of each transactional id
	turns   map[string]chan struct{} // of those who take one over: each holds one
}

// NewFence connects to the brokers of own, with the same options. ctx bounds that.
// All faults of cfg are reported at once. Close it before own.
func NewFence(ctx context.Context, own *Ownership, cfg FenceConfig) (*Fence, error) {
	if ctx == nil || own == nil || own.cl == nil {
		return nil, fmt.Errorf("kafka.NewFence: %w", ownership.Invalid("ctx or own", "nil", "must be there", "open an Ownership with New"))
	}
	f, err := newFence(ctx, own.cfg, cfg, own.opts...)
	if err != nil {
		return nil, fmt.Errorf("kafka.NewFence: %w", err)
	}
	f.own = own
	return f, nil
}

func newFence(ctx context.Context, of Config, cfg FenceConfig, opts ...kgo.Opt) (*Fence, error) {
	cfg = cfg.withDefaults(of.Timing.TTL)
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	f := &Fence{
		cfg: cfg, group: of.Group, mark: topicPartition{of.ClaimsTopic, 0}, timeout: of.Timing.RequestTimeout, hooks: of.Hooks,
		gone: make(chan struct{}), writers: map[string]*Writer{}, turns: map[string]chan struct{}{},
	}
	f.compressor, _ = kgo.DefaultCompressor(cfg.Compression...)
	var err error
	if f.cl, f.v2, err = openTxnClient(ctx, f.timeout, opts); err != nil {
		return nil, err
	}
	f.topics.cl, f.topics.topics = f.cl, map[string]*topicPage{}
	f.running, f.stop = context.WithCancelCause(context.Background())
	return f, nil
}

// Close ends the fence, and what is on its way: calls return at once, those whose
// transaction was told to end with Unknown. Transactions that are open are ended by
// the next owner, or by their timeout.
func (f *Fence) Close() {
	if f == nil || f.cl == nil {
		return // NewFence failed, so nothing is open
	}
	f.mu.Lock()
	again := f.closed
	f.closed = true
	f.mu.Unlock()
	if again {
		<-f.gone // kgo closes a client for one at a time
		return
	}
	defer close(f.gone)
	f.stop(ownership.ErrClosed)
	f.senders.Wait()
	f.cl.Close()
}

// begin counts a sender in, unless the fence is closed.
func (f *Fence) begin() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return false
	}
	f.senders.Add(1)
	return true
}

// standing is what a Writer must know of the grant that it writes under.
type standing interface {
	// meta is captured when the slot is assigned; ok is false once the tenure is over.
	meta() (m groupMeta, ok bool)
	// again puts the tenure in doubt, until it was prepared and proven anew.
	again(cause error)
	tenure() *ownership.Tenure
	// putOut returns the group's word that the tenure is over, or nil.
	putOut() error
}

// TakeOver makes the tenure's process the only one that can write in the name of the
// slot: it ends the old owner's transaction, if one is open. Only then may anything be
// read that writes are to be based on, for until then the old owner's can still be
// committed. Read with kgo.FetchIsolationLevel(kgo.ReadCommitted()).
//
// The tenure must be one of the fence's Ownership. A second call for one tenure
// replaces the Writer of the first.
func (f *Fence) TakeOver(ctx context.Context, t *ownership.Tenure) (*Writer, error) {
	if ctx == nil || t == nil {
		return nil, ownership.Invalid("ctx or tenure", "nil", "must not be nil", "pass the tenure that Acquire returned")
	}
	g := f.own.grantOf(t)
	if g == nil {
		if err := t.Err(); err != nil {
			return nil, fmt.Errorf("taking over the transactional id of %s: %w", t.Resource(), err)
		}
		return nil, ownership.Invalid("tenure", t.Resource(), "must be one of the Ownership that the fence was made of", "pass the tenure that its Acquire returned")
	}
	// Checked, taken over, checked again: a process that slept in between has fenced
	// the owner, without harm, and must not believe.
	if err := t.CanCommit(); err != nil {
		return nil, err
	}
	var s standing = g
	if g.o.seams.prepare == nil {
		s = unprepared{g}
	}
	w, err := f.takeOver(ctx, s, g.slot.name)
	if err != nil {
		return nil, err
	}
	if err := t.CanCommit(); err != nil {
		return nil, err
	}
	return w, nil
}

// unprepared is a grant whose transactional id its user takes over, when the tenure is
// held. So in doubt it needs a proof alone, of a later moment than the doubt.
type unprepared struct{ *grant }

func (g unprepared) again(cause error) {
	g.o.confirming.Lock()
	g.o.mu.Lock()
	g.read = g.o.clock.Now()
	g.o.mu.Unlock()
	g.driver.Doubt(cause)
	g.o.confirming.Unlock()
	g.o.proofBell.ring()
}

// takeOver does so for a tenure that need not be held yet.
func (f *Fence) takeOver(ctx context.Context, g standing, slot string) (*Writer, error) {
	w := &Writer{
		f: f, g: g, stamp: fence.StampOf(g.tenure()), tenure: g.tenure(), txnID: f.group + "/" + slot,
		nudge: make(chan struct{}, 1), partitioners: map[string]kgo.TopicPartitioner{},
	}
	w.where = "transactional id " + w.txnID
	if !f.begin() {
		return nil, fmt.Errorf("taking over %s: %w", w.where, ownership.ErrClosed)
	}
	defer f.senders.Done()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(f.running, func() { cancel(ownership.ErrClosed) })()

	// One at a time, or the newer Writer may end up with the older epoch.
	f.mu.Lock()
	turn := f.turns[w.txnID]
	if turn == nil {
		turn = make(chan struct{}, 1)
		f.turns[w.txnID] = turn
	}
	f.mu.Unlock()
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
	case <-ctx.Done():
		return nil, fmt.Errorf("taking over %s: %w", w.where, endOf(ctx))
	}
	f.mu.Lock()
	old := f.writers[w.txnID]
	f.writers[w.txnID] = w
	f.mu.Unlock()
	if old != nil {
		old.replace()
	}
	verdict, err := w.install(ctx)
	f.report(w.stamp, verdict, err)
	if err != nil {
		return nil, fmt.Errorf("taking over %s: %w", w.where, err)
	}
	return w, nil
}

// install takes the transactional id, unconditionally: who may do so was decided by
// the group. What was open is ended when it returns.
func (w *Writer) install(ctx context.Context) (fence.Verdict, error) {
	var pace pace
	unsure := false // of an earlier copy
	fail := func(err error) (fence.Verdict, error) {
		if unsure {
			return fence.Unknown, fmt.Errorf("%w: %w", ownership.ErrUnknown, err)
		}
		return fence.NotApplied, err
	}
	for {
		if finished(w.tenure) {
			return fail(w.tenure.Err())
		}
		id, epoch, err := w.f.initProducer(ctx, w.txnID, -1, -1)
		if err == nil {
			w.producer(id, epoch)
			return fence.Accepted, nil
		}
		unsure = unsure || meaningOfError(err) == transient || unforeseen(err)
		if meaningOfError(err) != transient {
			return fail(err)
		}
		if waited := pace.wait(ctx); waited != nil {
			if errors.Is(err, kerr.ConcurrentTransactions) {
				err = fmt.Errorf("the old owner's transaction is still being ended: %w", err)
			}
			return fail(fmt.Errorf("%w: %w", waited, err))
		}
	}
}

// producer notes under which id and epoch the writer produces from now on.
func (w *Writer) producer(id int64, epoch int16) {
	if id != w.id || epoch != w.epoch || w.sequences == nil {
		w.id, w.epoch, w.sequences = id, epoch, map[topicPartition]int32{}
	}
}

func (f *Fence) report(s fence.Stamp, v fence.Verdict, err error) {
	ownership.Each(f.hooks, func(h fence.HookVerdict) {
		h.OnVerdict(fence.VerdictEvent{Stamp: s, Verdict: v, Err: err})
	})
}
