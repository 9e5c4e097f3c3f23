package kafka

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/ownership"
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
	producers  *producerRegistry
	running    context.Context
	stop       context.CancelCauseFunc
	senders    sync.WaitGroup
	gone       chan struct{} // closed when Close is done

	mu     sync.Mutex
	closed bool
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
	f.own, f.producers = own, &own.producers
	return f, nil
}

func newFence(ctx context.Context, of Config, cfg FenceConfig, opts ...kgo.Opt) (*Fence, error) {
	cfg = cfg.withDefaults(of.Timing.TTL)
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	f := &Fence{
		cfg: cfg, group: of.Group, mark: topicPartition{of.ClaimsTopic, 0}, timeout: of.Timing.RequestTimeout, hooks: of.Hooks,
		gone: make(chan struct{}), producers: &producerRegistry{},
	}
	f.compressor, _ = kgo.DefaultCompressor(cfg.Compression...)
	var err error
	if f.cl, f.v2, err = openTxnClient(ctx, f.timeout, opts); err != nil {
		return nil, err
	}
	f.topics.cl, f.topics.timeout, f.topics.topics = f.cl, f.timeout, map[string]*topicPage{}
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
	assignmentID() uint64
	// putOut returns the group's word that the tenure is over, or nil.
	putOut() error
}
