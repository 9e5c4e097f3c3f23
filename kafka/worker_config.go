package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/txn"
	"github.com/tenure-go/tenure/ownership"
)

// WorkerConfig configures a [Worker].
type WorkerConfig struct {
	// Config describes the consumer group, as for [New]. Topics or TopicPattern selects the topics to consume, and Slots must be 0.
	// Timing.Stall, if set, must exceed the time for one record and its commit.
	Config

	// Handle returns the output of one record, or none. The worker commits outputs with their offsets, in the order of the
	// input, so read_committed consumers see them exactly once. Set either Handle or Work.
	//
	// ctx is r.Context, and an output without a Context gets its values. It ends at once if the tenure is Suspect or Lost. On Close or
	// a rebalance, calls get 7.5 s by default. If they need longer, set Timing.Drain to their time plus half the TTL. With
	// Concurrency, that time must also cover 16 waiting records of one key. A long Drain can delay a failover during a rebalance.
	//
	// Handle is called again for records that were not committed, so it can see a key's earlier record after a later one. It may
	// change r and return it, but must not overwrite the bytes of its key, value or headers, or reuse those of an output.
	//
	// An error or panic drops the output, and blocks the partition at the record, unless the record goes to DeadLetterTopic.
	Handle func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error)
	// Concurrency is the number of calls of Handle that run at once for one partition. Records with the same key are handled in order,
	// one at a time, and those with a nil key in any order unless there is state. From 1 to 10,000; default 1. The records in progress
	// must fit the partition's equal share of half of MaxBufferedBytes, even if the others are idle. Other keys continue behind a slow
	// call until the partition reaches MaxBatch, or until one key has 16 waiting records and 2 s of waiting work.
	Concurrency int
	// MaxAttempts is how often Handle is called for a failing record, with a backoff from 50 ms to 1 s. A record that
	// then blocks its partition is retried as [Retry] describes. [ErrBadRecord] ends the attempts. Default 3.
	MaxAttempts int
	// DeadLetterTopic receives a record that has failed MaxAttempts times or whose output is invalid, in the transaction that commits
	// its offset. The errors that [ErrRetry] describes never send a record there. The topic must exist, and must not be compacted. A
	// dead letter is written even if a produce hook panics on it, so a hook that encrypts must accept any input. The headers
	// tenure-group, tenure-topic, tenure-partition, tenure-offset and tenure-timestamp (Unix milliseconds) describe the input,
	// tenure-error has 1,000 characters of the error, and tenure-dead-letter is 1. Default: none.
	DeadLetterTopic string
	// MaxConsecutiveRejections limits the dead letters of an outage that looks like bad records. In each partition, a dead letter
	// without [ErrBadRecord] adds one to a count, and three successes take one off. At the limit, the next failing record blocks
	// the partition with [ErrTooManyRejections] and is retried until it succeeds. The count is stored with the offset.
	// Default 10; math.MaxInt means no limit.
	MaxConsecutiveRejections int

	// StateTopic gives each partition a [State], which Handle and Work get from [StateOf]. The state is in memory, and its changes are
	// committed to this changelog together with the output and the offsets. A new owner restores it from there. The topic belongs to
	// one group, and NewWorker creates it if it is missing. Several Topics also need CoPartitioned. Default: no state.
	//
	// The topic is compacted, and has as many partitions as the input. Other programs may read it with read_committed, and must ignore
	// the key "\x00tenure/1 barrier". A key's timer is the header tenure-timer, in Unix milliseconds. kgo's hooks do not see these
	// records, so encrypt secret values before Put.
	StateTopic string
	// MaxStateBytes limits the state of all partitions of this Worker; see [ErrStateFull]. It counts the keys, the values, and 100
	// bytes for each key and each timer. Restores can use half as much again, plus 1 MiB for each partition. Default 1 GiB.
	MaxStateBytes int64
	// OnTimer is Handle for a timer of [State.SetTimer], and needs Handle and StateTopic. r has the timer's Key, that key's Value,
	// and the timer's time as its Timestamp. Its Topic is StateTopic, and its Offset is -1. The timer's removal is committed with the
	// call's writes and output. The key stays unless the call deletes it.
	//
	// Concurrency, MaxAttempts and DeadLetterTopic apply as they do to records. A dead letter removes the timer and keeps the value.
	OnTimer func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error)
	// Address is where other replicas reach this process's handler for [Worker.Reader]: host:port or a URL, of at most 256 bytes.
	// It needs StateTopic. Default: other replicas cannot forward reads to this one.
	Address string
	// CoPartitioned gives partition N of all Topics one owner, one State and one commit. Their records are merged by timestamp, so one
	// topic's backlog or failure delays the others. Logs and commands name the partition by the topic that sorts first. The topics
	// must have the same number of partitions, and their producers the same partitioner. Default: each partition of each topic is
	// assigned on its own, so the records of one key can reach different members.
	//
	// With CoPartitioned or StateTopic, a Worker waits until the members with other Topics or another StateTopic have left the group.
	// Adding or removing OnTimer is such a change too.
	CoPartitioned bool

	// Work is for batches and effects outside Kafka. It runs in its own goroutine for each owned partition. It calls [Partition.Next]
	// in a loop and returns when Next fails. [Worker] describes what the result means. Prefer Handle, unless you need whole batches or
	// the fencing token.
	Work func(ctx context.Context, p *Partition) error
	// Transactions enables [Partition.CommitWith] and [Partition.Writer]. The worker then fences a partition's
	// former owners before it reads the partition. Default: no transactions, unless Handle, StateTopic or CoPartitioned is set.
	Transactions *FenceConfig
	// ExternalOffsets is for work that stores its own offset and must not miss a record. Fetching then starts only at
	// [Partition.StartAtEpoch], and never resets: Next and Poll fail with kerr.OffsetOutOfRange or a *kgo.ErrDataLoss instead.
	// Default: fetching starts at the group's offset, and continues with the records that remain.
	//
	// Store Batch.Next, Batch.Epoch and [Partition.TopicID] with the effects. At the start of Work, check them with [Partition.Verify]
	// and [Partition.Log]: a log that starts above the offset has lost records. Then call StartAtEpoch and [Partition.Poll].
	ExternalOffsets bool
	// MaxBuffered is the number of buffered records at which fetching pauses for a partition, until Work has taken half
	// of them. A fetch in flight can exceed it. From 1 to 10 million; default 10,000.
	MaxBuffered int
	// MaxBufferedBytes is the memory budget for the records of all partitions: those being fetched, those buffered, and the batch that
	// each call of Work received last. It counts decompressed bytes. Each partition can hold one record even if that exceeds the
	// budget. At least 1 MiB; default 256 MiB.
	MaxBufferedBytes int64
	// MaxBatch limits the records that Next returns at once. From 1 to MaxBuffered; default 500, or 5,000 with Handle, or MaxBuffered
	// if that is less. Batches can be smaller. Raise it if few partitions limit the throughput. With Handle, it limits the uncommitted
	// records of a partition.
	MaxBatch int
	// OnFailure decides what happens after a [Failure]. It must not block. Default, and if it panics: Retry.
	OnFailure func(Failure) Decision
}

// Failure describes a call of Work that returned an error, panicked or called runtime.Goexit while its partition was
// owned.
type Failure struct {
	Partition *Partition
	Err       error
	Try       int // counts from 1, and restarts when the committed offset has advanced
}

// ErrPanicked matches the error of a callback that panicked or called runtime.Goexit.
var ErrPanicked = usercode.ErrPanicked

// Decision is the response to a Failure.
type Decision uint8

const (
	// Retry calls Work again from the committed offset, within a second, or within 30 s if only this partition fails. A
	// partition that keeps failing moves to a member whose work succeeds. A record that fails everywhere blocks its own
	// partition only, until an operator runs "tenure sink skip".
	Retry Decision = iota
	// Release ends the tenure. The partition moves at once to a member on which it has not failed. If there is none, it
	// is not consumed for a minute, or longer after repeated failures.
	Release
)

func (c WorkerConfig) withDefaults() WorkerConfig {
	c.Hooks = hookutil.Resolve(c.Hooks)
	if c.MaxBuffered == 0 {
		c.MaxBuffered = 10_000
	}
	if c.MaxBufferedBytes == 0 {
		c.MaxBufferedBytes = 256 << 20
	}
	if c.Handle != nil || c.aligned() {
		c.Transactions = cmp.Or(c.Transactions, &FenceConfig{})
	}
	if c.StateTopic != "" {
		c.MaxStateBytes = cmp.Or(c.MaxStateBytes, 1<<30)
	}
	if c.Handle != nil {
		c.Concurrency = cmp.Or(c.Concurrency, 1)
		c.MaxAttempts = cmp.Or(c.MaxAttempts, 3)
		c.MaxConsecutiveRejections = cmp.Or(c.MaxConsecutiveRejections, blame.DefaultLimit)
		c.MaxBatch = cmp.Or(c.MaxBatch, min(5000, c.MaxBuffered))
	}
	if c.MaxBatch == 0 {
		c.MaxBatch = min(500, c.MaxBuffered)
	}
	if c.OnFailure == nil {
		c.OnFailure = func(Failure) Decision { return Retry }
	}
	return c
}

// validate takes whether a partition.Target replaces Work and Handle.
func (c WorkerConfig) validate(hasTarget bool) error {
	errs := slices.Concat(c.validateHandle(), c.validateState())
	if c.Work == nil && c.Handle == nil && !hasTarget {
		errs = append(errs, ownership.Invalid("WorkerConfig.Work", "nil", "must be a function unless Handle is set", "set Handle to process a record, or Work to process a partition"))
	}
	if c.MaxBuffered < 1 || c.MaxBuffered > 10_000_000 {
		errs = append(errs, ownership.Invalid("WorkerConfig.MaxBuffered", c.MaxBuffered, "must be from 1 to 10,000,000", "leave it 0 for its default"))
	} else if c.MaxBatch < 1 || c.MaxBatch > c.MaxBuffered {
		errs = append(errs, ownership.Invalid("WorkerConfig.MaxBatch", c.MaxBatch, fmt.Sprintf("must be from 1 to MaxBuffered = %d", c.MaxBuffered), "leave it 0 for its default"))
	}
	if c.MaxBufferedBytes < 1<<20 {
		errs = append(errs, ownership.Invalid("WorkerConfig.MaxBufferedBytes", c.MaxBufferedBytes, "must be at least 1 MiB", "give it in bytes, or leave it 0 for 256 MiB"))
	}
	if c.Slots != 0 {
		errs = append(errs, ownership.Invalid("Config.Slots", c.Slots, "must be 0 for a Worker", "set Topics instead"))
	}
	if c.queueMode() {
		errs = append(errs, ownership.Invalid("Topics", "empty", "must name at least one topic", "set the topics that the Worker consumes, or TopicPattern"))
	}
	if c.Transactions != nil {
		errs = append(errs, txn.Config(*c.Transactions).Validate(c.Config.withDefaults().Timing.TTL))
	}
	return errors.Join(errs...)
}

const maxConcurrency = 10_000

// fieldErrors collects the invalid fields of a WorkerConfig.
type fieldErrors []error

func (e *fieldErrors) check(valid bool, field, value, rule, remedy string) {
	if !valid {
		*e = append(*e, ownership.Invalid("WorkerConfig."+field, value, rule, remedy))
	}
}

func (c WorkerConfig) validateState() (errs fieldErrors) {
	check := errs.check
	check(!c.aligned() || !c.ExternalOffsets, "ExternalOffsets", "true", "must be false with StateTopic or CoPartitioned", "commit with CommitWith")
	check(!c.aligned() || c.TopicPattern == "", "TopicPattern", c.quotedPattern(), "must be empty with StateTopic or CoPartitioned, whose topics must stay the same", "list the topics in Topics")
	if c.StateTopic == "" {
		check(c.MaxStateBytes == 0, "StateTopic", "empty", "must be set for MaxStateBytes", "name the changelog, or remove the limit")
		check(c.OnTimer == nil && c.Address == "", "StateTopic", "empty", "must be set for OnTimer and Address", "name the changelog")
		return errs
	}
	others := append([]string{c.DeadLetterTopic, c.Config.withDefaults().ClaimsTopic}, c.Topics...)
	check(!slices.Contains(others, c.StateTopic), "StateTopic", fmt.Sprintf("%.60q", c.StateTopic), "must differ from Topics, DeadLetterTopic and ClaimsTopic", "name a new topic")
	check(c.MaxStateBytes > 0, "MaxStateBytes", fmt.Sprint(c.MaxStateBytes), "must be positive", "leave it 0 for 1 GiB")
	check(len(c.Topics) <= 1 || c.CoPartitioned, "CoPartitioned", "false", "must be true if several Topics share a StateTopic", "set it, or give each topic its own Worker and Group")
	check(c.OnTimer == nil || c.Handle != nil, "Handle", "nil", "must be set for OnTimer", "set it in place of Work")
	return append(errs, kclient.CheckTopicName("WorkerConfig.StateTopic", c.StateTopic), shardset.CheckAddress("WorkerConfig.Address", c.Address))
}

func (c WorkerConfig) validateHandle() (errs fieldErrors) {
	check := errs.check
	if c.Handle == nil {
		unused := c.Concurrency == 0 && c.MaxAttempts == 0 && c.DeadLetterTopic == "" && c.MaxConsecutiveRejections == 0
		check(unused, "Handle", "nil", "must be set for Concurrency, MaxAttempts, DeadLetterTopic and MaxConsecutiveRejections", "set it in place of Work, or remove those")
		return errs
	}
	const useDefault = "leave it 0 for its default"
	check(c.Work == nil, "Work", "set", "must not be set together with Handle", "remove one of them")
	check(!c.ExternalOffsets, "ExternalOffsets", "true", "must be false with Handle", "use Work to store your own offsets")
	check(c.Concurrency >= 1 && c.Concurrency <= maxConcurrency, "Concurrency", strconv.Itoa(c.Concurrency), "must be from 1 to 10,000", useDefault)
	check(c.MaxAttempts >= 1, "MaxAttempts", strconv.Itoa(c.MaxAttempts), "must be at least 1", useDefault)
	check(c.MaxConsecutiveRejections >= 1, "MaxConsecutiveRejections", strconv.Itoa(c.MaxConsecutiveRejections), "must be at least 1", useDefault+", or use math.MaxInt for no limit")
	if topic := c.DeadLetterTopic; topic != "" {
		separate := !slices.Contains(c.Topics, topic) && topic != c.Config.withDefaults().ClaimsTopic
		check(separate, "DeadLetterTopic", fmt.Sprintf("%.60q", topic), "must differ from Topics and ClaimsTopic", "create a topic for the dead letters")
		errs = append(errs, kclient.CheckTopicName("WorkerConfig.DeadLetterTopic", topic))
	}
	return errs
}

func (c WorkerConfig) fetchConfig() fetch.Config {
	return fetch.Config{
		Topics:           c.Topics,
		StateTopic:       c.StateTopic,
		NeedsOffsets:     c.aligned(),
		ExternalOffsets:  c.ExternalOffsets,
		MaxBuffered:      c.MaxBuffered,
		MaxBufferedBytes: c.MaxBufferedBytes,
		CannotRecycle:    c.Work == nil,
	}
}
