// Package txn is the transactional fence behind kafka.Fence, kafka.Writer and the commits of a Worker. The rules of a transaction are in
// writer_commit.go, and those of shared transactions in sharing.go.
//
// Some terms recur. A call is one write of a caller. A part is the calls of one Writer in one transaction. A Writer's sender is the
// goroutine that takes calls from its queue and commits them. Writers with the same transactional id share a producer, and "the
// producer's turn" is the lock producer.turn. "Version 1" and "version 2" are the versions of Kafka's transaction protocol (KIP-890).
package txn

import (
	"cmp"
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/kafka/internal/checkpoint"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// Config has the fields of kafka.FenceConfig, which documents them.
type Config struct {
	TransactionTimeout time.Duration
	MaxBatchBytes      int
	Compression        []kgo.CompressionCodec
	Partitioner        kgo.Partitioner
}

// Group describes the consumer group whose tenures a Fence writes under.
type Group struct {
	Name, ClaimsTopic, SlotsTopic string
	Timing                        ownership.Timing
	Hooks                         ownership.Hooks
	Checkpoints                   checkpoint.Config
	// Claims returns the member's claims log. Without it, a lost checkpoint is not detected.
	Claims claimlog.CurrentHints
	// Producers lets the Fences of one member share the state of their transactional ids. It is optional.
	Producers *Producers
}

const defaultMaxBatchBytes = 1_000_012

// withOptions fills the unset fields from the user's client options.
func (c Config) withOptions(p kclient.Producer) Config {
	if c.Partitioner == nil {
		c.Partitioner = p.Partitioner
	}
	if c.MaxBatchBytes == 0 { // A lower limit would refuse records that existing programs write.
		c.MaxBatchBytes = max(p.BatchLimits.Of(""), defaultMaxBatchBytes)
	}
	return c
}

func (c Config) withDefaults(ttl time.Duration) Config {
	if c.TransactionTimeout == 0 {
		c.TransactionTimeout = max(ttl, time.Second)
	}
	if c.MaxBatchBytes == 0 {
		c.MaxBatchBytes = defaultMaxBatchBytes
	}
	return c
}

// Validate checks the settings for a group with this Timing.TTL.
func (c Config) Validate(ttl time.Duration) error {
	c = c.withDefaults(ttl)
	var errs []error
	if c.TransactionTimeout < time.Second || c.TransactionTimeout > math.MaxInt32*time.Millisecond || c.TransactionTimeout%time.Millisecond != 0 {
		errs = append(errs, ownership.Invalid("FenceConfig.TransactionTimeout", c.TransactionTimeout, "must be whole milliseconds, from 1 s", "leave it 0 for Timing.TTL"))
	}
	if c.MaxBatchBytes < 1<<10 || c.MaxBatchBytes > 1<<30 {
		errs = append(errs, ownership.Invalid("FenceConfig.MaxBatchBytes", c.MaxBatchBytes, "must be from 1024 to 1 GiB", "leave it 0 for the brokers' default limit"))
	}
	if _, err := kgo.DefaultCompressor(c.Compression...); err != nil {
		errs = append(errs, ownership.Invalid("FenceConfig.Compression", "refused by kgo", "must name codecs", err.Error()))
	}
	return errors.Join(errs...)
}

// Fence runs the transactions of one process on a client of its own. It is safe for concurrent use.
type Fence struct {
	cfg                Config
	defaultTimeout     bool        // The user has not set cfg.TransactionTimeout.
	slowTimeoutRefused atomic.Bool // It exceeds the brokers' transaction.max.timeout.ms.
	group              string
	slotsTopic         string
	pacer              *pacer
	commits            atomic.Int32             // The number of writes in progress, including those that wait for a retry.
	defaultCommit      txnclient.TopicPartition // Committed by transactions without an offset of their own.
	hooks              ownership.Hooks
	client             *txnclient.Client
	compressor         kgo.Compressor
	recordHooks        produceHooks
	defaultTopic       string // Of records without a topic.
	producers          *Producers
	checkpoints        *checkpoint.Topic
	claims             claimlog.CurrentHints
	stall              time.Duration
	formerSlots        formerSlots
	refused            refusedTopics
	outputTopics       sync.Map // See HasOutput.
	takeovers          storewatch.Server
	running            context.Context
	stop               context.CancelCauseFunc
	senders            sync.WaitGroup
	admission          *admission
	silent             *silentLeaders
	shared             *sharedQueue               // Nil unless the Writers share transactions.
	idleQueries        *groupcommit.Queue[string] // Set with shared.

	// batchLimits are the limits in the user's kgo options. A single record may exceed cfg.MaxBatchBytes up to its topic's limit. It is
	// nil if the user has set MaxBatchBytes.
	batchLimits     *kclient.BatchLimits
	deadLetterTopic string
	partitioners    map[string]*userPartitioner // Guarded by producers.partitioning.

	mu        sync.Mutex // Ensures that nothing is added to senders once Close has begun to wait.
	closeOnce wake.Once
}

// Open connects to the brokers. ctx bounds only the connection.
func Open(ctx context.Context, group Group, cfg Config, opts ...kgo.Opt) (*Fence, error) {
	if err := cfg.Validate(group.Timing.TTL); err != nil {
		return nil, err
	}
	f := &Fence{
		defaultCommit: txnclient.TopicPartition{Topic: group.ClaimsTopic, Partition: 0},
		producers:     cmp.Or(group.Producers, &Producers{}), slotsTopic: group.SlotsTopic,
		hooks:          kclient.ExplainTo(group.Hooks, opts),
		defaultTimeout: cfg.TransactionTimeout == 0, group: group.Name,
		claims: group.Claims, stall: group.Timing.Stall,
	}
	var err error
	if f.client, err = txnclient.Open(ctx, group.Name, group.Timing.RequestTimeout, opts); err != nil {
		return nil, err
	}
	options := kclient.ProducerOf(opts)
	f.cfg = cfg.withOptions(options).withDefaults(group.Timing.TTL)
	if cfg.MaxBatchBytes == 0 {
		f.batchLimits = options.BatchLimits
	}
	f.partitioners = map[string]*userPartitioner{}
	f.recordHooks = newProduceHooks(f.client, f.isDeadLetterTopic)
	f.defaultTopic = options.Topic
	f.compressor = options.Compressor
	if len(cfg.Compression) > 0 {
		f.compressor, _ = kgo.DefaultCompressor(cfg.Compression...)
	}
	f.pacer = newPacer(f.client, f.cfg.TransactionTimeout)
	f.client.OnThrottle = f.onThrottle
	f.client.OnSlowBroker(func(err error) { f.ReportTrouble(ownership.TroubleWaiting, err) })
	f.admission = newAdmission(f.cfg.TransactionTimeout)
	f.silent = newSilentLeaders(f.client.Timeout)
	f.checkpoints = checkpoint.NewTopic(group.Checkpoints, f.client, opts)
	f.formerSlots.lookup = newSharedRequest()
	f.running, f.stop = context.WithCancelCause(context.Background())
	if warning := kclient.IgnoredOptions(opts); warning != nil {
		hookutil.Report(f.hooks, ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: group.Name, Attempt: 1, Err: warning})
	}
	return f, nil
}

// SetDeadLetterTopic names the topic whose records are written even if they make the user's partitioner or hooks fail. Call it
// before the first takeover.
func (f *Fence) SetDeadLetterTopic(topic string) { f.deadLetterTopic = topic }

func (f *Fence) isDeadLetterTopic(topic string) bool {
	return topic != "" && topic == f.deadLetterTopic
}

// ShareTransactions lets commits with an offset share transactions; see sharedQueue. Call it before the first takeover.
func (f *Fence) ShareTransactions() {
	f.shared = newSharedQueue(f)
	f.idleQueries = newIdleQueries(f)
}

// SharesTransactions reports whether ShareTransactions was called.
func (f *Fence) SharesTransactions() bool { return f.shared != nil }

// Client returns the Fence's client, which Close closes.
func (f *Fence) Client() *txnclient.Client { return f.client }

// DefaultTopic returns the topic of records that name none, or "".
func (f *Fence) DefaultTopic() string { return f.defaultTopic }

// HasRecordHooks reports whether the user's kgo hooks see the records of a write, and so may change them.
func (f *Fence) HasRecordHooks() bool { return f.recordHooks.exist }

// Close stops all Writers, waits for their goroutines and closes the client.
func (f *Fence) Close() {
	f.closeOnce.Do(func() {
		f.mu.Lock()
		f.stop(ownership.ErrClosed)
		f.mu.Unlock()
		f.senders.Wait()
		f.checkpoints.Close()
		f.client.Close()
	})
}

// addSender registers work that Close must wait for. It returns false if the Fence is closed.
func (f *Fence) addSender() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.running.Err() != nil {
		return false
	}
	f.senders.Add(1)
	return true
}

// spawn starts a Writer's sender, unless the Fence is closed.
func (f *Fence) spawn(sender func()) bool {
	if !f.addSender() {
		return false
	}
	defer f.senders.Done()
	f.senders.Go(sender)
	return true
}
