// Package fetch reads the input of a kafka.Worker. A [Fetcher] has the client and the memory budget, and a [Stream] has the
// records and the position of one partition. The package commits nothing and knows no tenure.
package fetch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/fencing/flow"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

const (
	// DefaultWait is below kgo's 5 s because a new partition is fetched only after the broker's current wait.
	DefaultWait = 500 * time.Millisecond
	// resumeInterval bounds a stall in kgo 1.22.3, which can stop fetching from a broker after two quick assignment changes.
	resumeInterval = 10 * time.Second
	// resumeAfterRewind replaces resumeInterval after an eviction, which makes two such changes.
	resumeAfterRewind = 100 * time.Millisecond
	// maxPauseDelay is how long the poll loop waits for buffer space before it pauses a partition.
	maxPauseDelay = 20 * time.Millisecond
)

// Fetcher fetches the records of all Streams. Its client is not a group member, so fetching and
// decompression cannot delay heartbeats, and only the consumers decide what is fetched.
//
// One goroutine polls and applies commands between polls. So no record that was polled before a command arrives after it.
type Fetcher struct {
	cl              *kgo.Client
	client          *txnclient.Client // reads offsets and metadata
	opts            []kgo.Opt         // those of cl without the meter, which can serve only one client
	topics          atomic.Pointer[[]string]
	startOffset     startOffset
	isolation       int8
	keepMarkers     bool // the user set kgo.KeepControlRecords
	externalOffsets bool
	needsOffsets    bool
	stateTopic      string
	fresh           freshTopics
	current         currentEpochs
	rechecks        recheckLimit
	ends            *joinEnds
	watermarks      *endLister
	reset           *kgo.Offset // see skippingReset
	pooled          bool        // the user set kgo.WithPools
	copyAll         bool        // Handle and the sinks get copies, which they could not recycle
	maxBuffered     int
	budget          memoryBudget
	meter           *meter
	hooks           hooks
	coordinator     atomic.Pointer[kgo.Broker] // nil before the first proof of membership
	partitionCounts sync.Map                   // by topic
	latest          atomic.Pointer[map[string]Topic]
	stop            context.CancelFunc
	closed          chan struct{}
	startRequested  wake.Signal
	refreshed       chan map[string]Topic // from watchTopics to the poll loop

	mu         sync.Mutex
	commands   []command
	cancelPoll context.CancelFunc
	starts     []startRequest

	listRefused bool // Owned by startLoop. The brokers have refused ListTransactions.

	// Owned by the poll loop.
	active     map[txnclient.TopicPartition]*Stream
	inUse      map[string]bool // see purgeFormerTopics
	nextResume time.Time
}

type command struct {
	stream    *Stream
	op        operation
	at        kgo.EpochOffset // for fetchStart; offset -1 is the start of the log
	reset     *kgo.Offset     // optional, for fetchStart; the fetch starts here, although Work expects at
	done      chan struct{}   // optional; closed when the command has been applied
	cancelled <-chan struct{} // optional
}

type operation uint8

const (
	fetchStart      operation = iota
	fetchAwaitStart           // sets the position, and leaves the start to StartAt
	fetchStop
	fetchThrottle
)

// Config has the settings of kafka.WorkerConfig that concern reading.
type Config struct {
	Topics           []string
	StateTopic       string
	ExternalOffsets  bool
	MaxBuffered      int
	MaxBufferedBytes int64
	// CannotRecycle says that the consumer does not return records to the user's kgo.WithPools.
	CannotRecycle bool
	// NeedsOffsets says that a Stream must have a committed offset before it starts.
	NeedsOffsets bool
}

// New starts a Fetcher, which the caller must close before client.
func New(client *txnclient.Client, cfg Config, opts []kgo.Opt) (*Fetcher, error) {
	defaults := []kgo.Opt{kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(DefaultWait)}
	// Markers are the only sign that the client has passed the end of a transaction.
	overrides := []kgo.Opt{kgo.KeepControlRecords()}
	if cfg.ExternalOffsets {
		overrides = append(overrides, kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	}
	settings, err := kclient.SettingsOf(opts)
	if err != nil {
		return nil, err
	}
	wait, err := kclient.LimitFetchWait(client.Timeout, slices.Concat(defaults, opts))
	if err != nil {
		return nil, err
	}
	overrides = append(overrides, wait)
	start, _ := settings.OptValue(kgo.ConsumeStartOffset).(kgo.Offset)
	pools, _ := settings.OptValue(kgo.WithPools).([]kgo.Pool)
	f := &Fetcher{
		client: client, externalOffsets: cfg.ExternalOffsets, startOffset: parseStartOffset(start),
		needsOffsets:   cfg.NeedsOffsets,
		stateTopic:     cfg.StateTopic,
		fresh:          freshTopics{mu: make(ctxutil.Mutex, 1)},
		current:        currentEpochs{mu: make(ctxutil.Mutex, 1)},
		rechecks:       recheckLimit{mu: make(ctxutil.Mutex, 1)},
		pooled:         len(pools) > 0,
		copyAll:        len(pools) > 0 && cfg.CannotRecycle,
		maxBuffered:    cfg.MaxBuffered,
		keepMarkers:    settings.OptValue(kgo.KeepControlRecords) == true,
		startRequested: make(chan struct{}, 1), refreshed: make(chan map[string]Topic, 1),
		active: map[txnclient.TopicPartition]*Stream{},
	}
	f.SetTopics(slices.Clone(cfg.Topics))
	if !cfg.ExternalOffsets {
		reset, _ := settings.OptValue(kgo.ConsumeResetOffset).(kgo.Offset)
		f.reset = skippingReset(reset)
		f.needsOffsets = f.needsOffsets || isNoReset(reset) // Only an offset reveals the records that expire while no Worker runs.
	}
	if f.reset != nil {
		overrides = append(overrides, kgo.ConsumeResetOffset(defaultReset))
	}
	f.watermarks = newEndLister(f, 0, (*Stream).needsWatermark, (*Stream).setWatermark)
	f.watermarks.fail = (*Stream).failWatermark
	f.budget.total = cfg.MaxBufferedBytes
	f.meter = newMeter(f.budget.forFetches(), settings, flow.NewWindow(client.Timeout/2, 0))
	f.opts = slices.Concat(defaults, kclient.InputOptions(opts), overrides)
	metered := []kgo.Opt{kclient.Main(), kgo.WithHooks(f.meter, &f.hooks), kgo.WithDecompressor(f.meter)}
	if f.cl, err = kclient.NewSharing(client.Timeout, f.opts, metered...); err != nil {
		return nil, err
	}
	f.isolation, _ = f.cl.OptValue(kgo.FetchIsolationLevel).(int8)
	f.ends = newJoinEnds(f)
	ctx, stop := context.WithCancel(context.Background())
	f.stop, f.closed = stop, make(chan struct{})
	go f.run(ctx)
	return f, nil
}

func (f *Fetcher) run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { f.startLoop(ctx) })
	loops.Go(func() { f.watchTopics(ctx) })
	loops.Go(func() { f.ends.run(ctx) })
	loops.Go(func() { f.watermarks.run(ctx) })
	f.pollLoop(ctx)
	loops.Wait()
	f.cl.Close()
	close(f.closed)
}

// MaxWait returns how long a broker may hold a fetch.
func (f *Fetcher) MaxWait() time.Duration {
	wait, _ := f.cl.OptValue(kgo.FetchMaxWait).(time.Duration)
	return wait
}

// Close waits for the Fetcher's goroutines. It may be called again.
func (f *Fetcher) Close() {
	f.stop()
	<-f.closed
}

// submit queues commands and interrupts the current poll.
func (f *Fetcher) submit(commands ...command) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range commands {
		// The caller of a cancelled start may have queued its stop already, and nothing would stop the partition again.
		if !wake.IsClosed(c.cancelled) {
			f.commands = append(f.commands, c)
		}
	}
	if f.cancelPoll != nil {
		f.cancelPoll()
	}
}

func (f *Fetcher) pollLoop(ctx context.Context) {
	for ctx.Err() == nil {
		if !time.Now().Before(f.nextResume) {
			f.cl.ResumeFetchPartitions(nil)
			f.nextResume = time.Now().Add(resumeInterval)
		}
		poll, cancel := context.WithDeadline(ctx, f.nextResume)
		f.mu.Lock()
		commands := f.commands
		f.commands, f.cancelPoll = nil, cancel
		f.mu.Unlock()
		select {
		case topics := <-f.refreshed:
			f.applyMetadata(topics)
		default:
		}
		f.apply(commands)
		fetches := f.cl.PollFetches(poll)
		cancel()
		// One poll can return a truncation together with the records after it, which must not be delivered first.
		fetches.EachPartition(f.handleError)
		full := f.deliver(ctx, fetches)
		f.enforceBudget(ctx)
		f.pauseSlow(ctx, full)
	}
}

// deliver buffers fetched records and returns the partitions whose buffers are full.
func (f *Fetcher) deliver(ctx context.Context, fetches kgo.Fetches) (full []*Stream) {
	for _, fetch := range fetches {
		for _, topic := range fetch.Topics {
			for i, fetched := range topic.Partitions {
				s := f.active[txnclient.TopicPartition{Topic: topic.Topic, Partition: fetched.Partition}]
				if s == nil || len(fetched.Records) == 0 {
					continue
				}
				if err := f.verifyTopicID(ctx, s, &topic); err != nil {
					f.dropTopic(topic.Topic, err)
					break
				}
				if f.refuseRewind(ctx, s, fetched.Records[0].Offset) {
					continue
				}
				f.meter.sampleHeaders(len(fetched.Records[0].Headers))
				f.budget.used += int64(s.put(fetched))
				topic.Partitions[i].Records = nil // if they were copied, they are garbage now
				if s.needsPause() {
					full = append(full, s)
				}
			}
		}
	}
	return full
}

// handleError reports a fetch error, and fails the affected partitions unless the client recovers by itself.
func (f *Fetcher) handleError(fetched kgo.FetchTopicPartition) {
	topic, partition, err := fetched.Topic, fetched.Partition, fetched.Err
	if err == nil || topic == "" { // without a topic, the poll was interrupted or the client cannot connect
		return
	}
	if errors.Is(err, errFetchLimit) { // the client fetches the refused batch again
		return
	}
	err = fmt.Errorf("fetching: %w", kclient.WithACL(err, "Read on topic "+topic))
	_, truncated := errors.AsType[*kgo.ErrDataLoss](err)
	kind := ownership.TroubleOutage
	if truncated {
		kind = ownership.TroubleDataLoss
	}
	for key, s := range f.active {
		if key.Topic == topic && (partition < 0 || key.Partition == partition) {
			s.cfg.Report(kind, err)
			if f.externalOffsets && (truncated || errors.Is(err, kerr.OffsetOutOfRange)) {
				// The client keeps fetching, and would deliver the records of a log that has grown back before the error.
				delete(f.active, key)
				f.cl.RemoveConsumePartitions(map[string][]int32{topic: {key.Partition}})
				s.fail(err)
			} else if kclient.FetchFailure(fetched.FetchPartition) != nil && !truncated {
				s.fail(err)
			}
		}
	}
	if errors.Is(err, kerr.UnknownTopicID) {
		f.dropTopic(topic, txnclient.ErrTopicRecreated)
	}
}

// dropTopic fails all partitions of a topic and purges it from the client, which never adopts a new topic id by itself.
func (f *Fetcher) dropTopic(topic string, cause error) {
	for key, s := range f.active {
		if key.Topic == topic {
			delete(f.active, key)
			s.dropBuffered()
			s.fail(fmt.Errorf("fetching %s: %w", s.cfg.Name, cause))
		}
	}
	f.cl.PurgeTopicsFromClient(topic)
}

// pauseSlow pauses the partitions that are still full after a short wait. Pausing discards the client's prefetched
// records, so work that keeps up on average must not be paused.
func (f *Fetcher) pauseSlow(ctx context.Context, full []*Stream) {
	if len(full) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxPauseDelay)
	defer cancel()
	for _, s := range full {
		for ctx.Err() == nil && s.needsPause() {
			select {
			case <-s.taken:
			case <-ctx.Done():
			}
		}
		if s.needsPause() {
			f.submit(command{stream: s, op: fetchThrottle})
		}
	}
}

// apply runs commands, with one client call for all removals and one for all additions.
func (f *Fetcher) apply(commands []command) {
	remove, start := map[string][]int32{}, map[txnclient.TopicPartition]kgo.EpochOffset{}
	resets := map[txnclient.TopicPartition]*kgo.Offset{}
	for _, c := range commands {
		key := c.stream.cfg.Partition
		switch c.op {
		case fetchStart:
			if f.active[key] != nil {
				remove[key.Topic] = append(remove[key.Topic], key.Partition)
			}
			f.active[key], start[key] = c.stream, c.at
			resets[key] = c.reset
			c.stream.seek(c.at)
		case fetchAwaitStart:
			c.stream.seek(c.at)
			c.stream.fail(ownership.Invalid("WorkerConfig.ExternalOffsets", true, "requires a start offset", "call StartAtEpoch before Next or Poll"))
		case fetchStop:
			if f.active[key] == c.stream {
				delete(f.active, key)
				delete(start, key)
				remove[key.Topic] = append(remove[key.Topic], key.Partition)
			}
			c.stream.dropBuffered()
		case fetchThrottle:
			if f.active[key] == c.stream {
				switch pause, resume := c.stream.throttle(); {
				case pause:
					f.cl.PauseFetchPartitions(map[string][]int32{key.Topic: {key.Partition}})
				case resume:
					f.cl.ResumeFetchPartitions(map[string][]int32{key.Topic: {key.Partition}})
				}
			}
		}
	}
	f.divideBudget()
	if len(remove) > 0 {
		f.cl.RemoveConsumePartitions(remove)
	}
	if len(start) > 0 {
		f.cl.ResumeFetchPartitions(byTopic(start))
		f.addPartitions(start, resets)
	}
	for _, c := range commands {
		if c.done != nil {
			close(c.done)
		}
	}
}

func (f *Fetcher) addPartitions(start map[txnclient.TopicPartition]kgo.EpochOffset, resets map[txnclient.TopicPartition]*kgo.Offset) {
	add := map[string]map[int32]kgo.Offset{}
	for key, at := range start {
		offset := kgo.NewOffset().AtStart()
		if resets[key] != nil {
			offset = *resets[key]
		} else if at.Offset >= 0 {
			// With the epoch, the client detects a truncation below the offset and resumes where the log diverged.
			offset = kgo.NewOffset().WithEpoch(at.Epoch).At(at.Offset)
		}
		if add[key.Topic] == nil {
			add[key.Topic] = map[int32]kgo.Offset{}
		}
		add[key.Topic][key.Partition] = offset
	}
	f.cl.AddConsumePartitions(add)
}

func byTopic(positions map[txnclient.TopicPartition]kgo.EpochOffset) map[string][]int32 {
	partitions := map[string][]int32{}
	for key := range positions {
		partitions[key.Topic] = append(partitions[key.Topic], key.Partition)
	}
	return partitions
}
