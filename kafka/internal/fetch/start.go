package fetch

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

const (
	// startLinger lets partitions that are claimed together share one OffsetFetch and their first fetch.
	startLinger = 2 * time.Millisecond
	// slowStart is the time between two calls of StartDelayed. Brokers need a moment to end a transaction.
	slowStart = 1500 * time.Millisecond
)

// startRequest asks startLoop to start fetching a partition at its committed offset.
type startRequest struct {
	ctx     context.Context
	stream  *Stream
	since   time.Time
	delayed time.Duration    // Before since.
	result  chan StartResult // buffered
	markers *MarkerWait      // nil without shared transactions
}

// StartResult has one of its fields set.
type StartResult struct {
	Started chan struct{} // closed when fetching has started
	Initial *kgo.Offset   // there is no usable offset; commit this one first
	Err     error
}

// Committed is the group's offset of a partition.
type Committed struct {
	kgo.EpochOffset        // offset -1 if there is none
	Metadata        string // Without the note.
	Note            Note
	err             error
}

func committedOf(offset txnclient.GroupOffset) Committed {
	note, metadata := cutNote(offset.Metadata)
	return Committed{EpochOffset: offset.EpochOffset, Metadata: metadata, Note: note, err: offset.Err}
}

// trustedEpoch returns -1 unless a worker has committed the offset on this cluster. sarama keeps committing the epoch that it
// read at its start, which looks like a truncation after a change of leader.
func (o Committed) trustedEpoch(topic Topic) int32 {
	if o.Offset < 0 || sinkctl.IsForeignOffset(o.Metadata, topic.ID) || topic.Mirrored(o.Metadata) {
		return -1
	}
	return o.Epoch
}

// Start asks for a start at the committed offset, which waits for the open transactions that include the offset. markers is
// optional. There is no result if ctx ends first.
func (s *Stream) Start(ctx context.Context, markers *MarkerWait) <-chan StartResult {
	request := startRequest{ctx: ctx, stream: s, since: time.Now(), result: make(chan StartResult, 1), markers: markers}
	s.f.requestStart(request)
	return request.result
}

// ResolveWithRetry is Resolve, but retries transient errors until ctx ends.
func (s *Stream) ResolveWithRetry(ctx context.Context, start kgo.Offset) (int64, error) {
	return retryTransient(ctx, "resolving the start offset of "+s.cfg.Name, func() (int64, error) { return s.Resolve(ctx, start) })
}

// Resolve returns the offset that start stands for now.
func (s *Stream) Resolve(ctx context.Context, start kgo.Offset) (int64, error) {
	return parseStartOffset(start).resolve(s.listOffsets(ctx, s.f.Isolation()))
}

// SkipsAtStart reports whether kgo.ConsumeStartOffset is something other than the start of the log.
func (f *Fetcher) SkipsAtStart() bool { return f.startOffset.dependsOnTime() }

// Isolation returns the isolation level of the fetches: 1 for read_committed, or 0.
func (f *Fetcher) Isolation() int8 { return f.isolation }

func (f *Fetcher) requestStart(requests ...startRequest) {
	f.mu.Lock()
	f.starts = append(f.starts, requests...)
	f.mu.Unlock()
	f.startRequested.Notify()
}

// startLoop serves start requests in batches.
func (f *Fetcher) startLoop(ctx context.Context) {
	for backoff := txnclient.Backoff(); ; {
		select {
		case <-ctx.Done():
			return
		case <-f.startRequested:
		}
		_ = retry.Sleep(ctx, startLinger)
		f.mu.Lock()
		requests := f.starts
		f.starts = nil
		f.mu.Unlock()
		requests = slices.DeleteFunc(requests, func(r startRequest) bool { return r.ctx.Err() != nil })
		if len(requests) == 0 {
			continue
		}
		if failed := f.tryStart(ctx, requests); len(failed) == 0 {
			backoff.Reset()
		} else if backoff.Wait(ctx) == nil {
			f.requestStart(failed...)
		}
	}
}

// tryStart answers requests, and returns those that failed with a transient error.
func (f *Fetcher) tryStart(ctx context.Context, requests []startRequest) (failed []startRequest) {
	var partitions []txnclient.TopicPartition
	for _, r := range requests {
		partitions = append(partitions, r.stream.cfg.Partition)
	}
	topics, offsets, fetchErr := f.readStarts(ctx, partitions)
	op := fetchStart
	if f.externalOffsets || f.reset != nil {
		op = fetchAwaitStart
	}
	listEnding := sync.OnceValues(func() ([]txnclient.Transaction, error) { return f.client.EndingTransactions(ctx, f.client.Group+"/") })
	var starts []command
	for _, r := range requests {
		topic, offset := topics[r.stream.cfg.Partition.Topic], committedOf(offsets[r.stream.cfg.Partition])
		result := StartResult{Err: cmp.Or(topic.err, fetchErr, offset.err)}
		if result.Err == nil && r.markers != nil {
			result.Err = r.markers.check(func() ([]txnclient.Transaction, error) {
				ending, err := listEnding()
				f.warnIfListRefused(r.stream, err)
				return ending, err
			})
		}
		if txnclient.Classify(result.Err) == txnclient.Transient {
			if time.Since(r.since) >= slowStart {
				r.delayed += time.Since(r.since)
				r.since = time.Now()
				r.stream.cfg.StartDelayed(result.Err, r.delayed)
			}
			failed = append(failed, r)
			continue
		}
		if result.Err == nil {
			offset.Epoch = offset.trustedEpoch(topic)
			restarted := r.stream.Topic().Partitions > 0
			isLost := r.stream.cfg.Starting(topic, offset)
			// After a restart the partition fails or is paused. Only an offset reveals the records that expire meanwhile.
			needsOffset := f.needsOffsets || isLost || restarted && !f.externalOffsets
			if result.Initial = f.initialOffset(topic, offset, needsOffset); result.Initial == nil {
				result.Started = make(chan struct{})
				starts = append(starts, command{stream: r.stream, op: op, at: offset.EpochOffset, done: result.Started, cancelled: r.ctx.Done()})
			}
		}
		r.result <- result
	}
	f.submit(starts...)
	return failed
}

// initialOffset returns the offset to commit before the partition starts, or nil if none is needed.
func (f *Fetcher) initialOffset(topic Topic, offset Committed, needsOffset bool) *kgo.Offset {
	logStart := kgo.NewOffset().AtStart()
	switch {
	case topic.RecreatedSince(offset.Metadata):
		return &logStart
	case offset.Offset >= 0:
		return nil
	case f.startOffset.dependsOnTime():
		return &f.startOffset.offset
	case needsOffset:
		return &logStart
	}
	return nil
}

// readStarts reads the topics and the stable offsets from a proven coordinator. The topic ids come first: if a topic is recreated
// in between, the first fetch detects it.
func (f *Fetcher) readStarts(ctx context.Context, wanted []txnclient.TopicPartition) (map[string]Topic, map[txnclient.TopicPartition]txnclient.GroupOffset, error) {
	coordinator, err := f.client.ProvenCoordinator(ctx)
	if err != nil {
		return nil, nil, err
	}
	f.coordinator.Store(coordinator)
	var names []string // A Stream can outlast its topic's place among the inputs.
	for _, at := range wanted {
		names = append(names, at.Topic)
	}
	slices.Sort(names)
	topics := f.describe(ctx, coordinator, slices.Compact(names)...)
	offsets, err := f.client.FetchOffsets(ctx, coordinator, true, wanted...)
	return topics, offsets, err
}

// startOffset is the configured start of a partition that has no committed offset.
type startOffset struct {
	offset       kgo.Offset
	at, relative int64 // -1 is the end of the log, -2 its start
}

func parseStartOffset(o kgo.Offset) startOffset {
	if o == kgo.NoResetOffset() { // kgo documents it as the start of the log, but encodes it as the end.
		o = o.AtStart()
	}
	var fields struct{ At, Relative int64 }
	text, _ := o.MarshalJSON() // kgo has no accessor for these
	_ = json.Unmarshal(text, &fields)
	return startOffset{o, fields.At, fields.Relative}
}

// dependsOnTime reports whether the offset depends on when it is resolved. All but the start of the log do.
func (f startOffset) dependsOnTime() bool { return f.at != -2 || f.relative > 0 }

// resolve returns the offset. listOffset returns the start of the log (-2), its end (-1), or the first offset at or
// after a timestamp, which is -1 if there is none.
func (f startOffset) resolve(listOffset func(which int64) (int64, error)) (int64, error) {
	start, err := listOffset(-2)
	if err != nil || !f.dependsOnTime() {
		return start, err
	}
	end, err := listOffset(-1)
	if err != nil {
		return 0, err
	}
	at := f.at
	switch {
	case f.offset == f.offset.AfterMilli(f.at):
		if at, err = listOffset(max(1, f.at)); err != nil {
			return 0, err
		}
		if at < 0 {
			at = end
		}
	case at == -1:
		at = end
	case at == -2:
		at = start
	}
	return max(start, min(end, at+f.relative)), nil
}
