package kafka

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/blame"
	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/internal/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

const (
	// startLinger lets partitions that are claimed together share one OffsetFetch and their first fetch.
	startLinger = 2 * time.Millisecond
	// slowStart is how long a transient error may delay a start unreported. Brokers need a moment to end a transaction.
	slowStart = 1500 * time.Millisecond
)

// startRequest asks startLoop to start fetching a partition at its committed offset.
type startRequest struct {
	ctx     context.Context
	p       *Partition
	since   time.Time
	result  chan startResult // buffered
	markers *markerWait      // nil without shared transactions
}

// startResult has one of its fields set.
type startResult struct {
	started chan struct{} // closed when fetching has started
	initial *startOffset  // there is no usable offset; commit this one first
	err     error
}

type committedOffset struct {
	kgo.EpochOffset // offset -1 if there is none
	metadata        string
	note            offsetNote
	err             error
}

// trustedEpoch returns -1 unless a worker has committed the offset on this cluster. sarama keeps committing the epoch that it
// read at its start, which looks like a truncation after a change of leader.
func (o committedOffset) trustedEpoch(topic topicInfo) int32 {
	if o.Offset < 0 || sinkctl.IsForeignOffset(o.metadata, topic.id) || topic.mirrored(o.metadata) {
		return -1
	}
	return o.Epoch
}

// begin starts fetching at the committed offset. It waits for open transactions that include the offset.
func (p *Partition) begin(ctx context.Context) error {
	p.mu.Lock()
	markers := p.markers
	p.mu.Unlock()
	for initialized := false; ; initialized = true {
		req := startRequest{ctx, p, time.Now(), make(chan startResult, 1), markers}
		p.w.fetcher.requestStart(req)
		result, err := receive(ctx, p, req.result)
		if err := cmp.Or(err, result.err); err != nil {
			return fmt.Errorf("reading the committed offset: %w", err)
		}
		if result.initial == nil {
			if _, err := receive(ctx, p, result.started); err != nil || p.w.fetcher.reset == nil {
				return err
			}
			return p.startOrReset(ctx, p.w.fetcher.reset)
		}
		if initialized {
			return errors.New("the initial offset was deleted right after its commit")
		}
		if err := p.commitInitial(ctx, *result.initial); err != nil {
			return fmt.Errorf("committing the initial offset: %w", err)
		}
	}
}

// commitInitial resolves a start offset and commits it. Otherwise "the end of the log" would move with each restart, and
// the records in between would be skipped.
func (p *Partition) commitInitial(ctx context.Context, start startOffset) error {
	offset, err := p.resolve(ctx, start)
	if err != nil {
		return err
	}
	p.mu.Lock()
	at := p.newCommit(kgo.EpochOffset{Epoch: -1, Offset: offset})
	p.mu.Unlock()
	return p.autoCommit(ctx, at)
}

// resolve returns the offset that start stands for now.
func (p *Partition) resolve(ctx context.Context, start startOffset) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, p.w.client.Timeout)
	defer cancel()
	isolation := p.w.fetcher.isolation()
	return start.resolve(func(which int64) (int64, error) { return p.w.client.ListOffset(ctx, p.key(), which, isolation) })
}

func (f *fetcher) isolation() int8 {
	level, _ := f.cl.OptValue(kgo.FetchIsolationLevel).(int8)
	return level
}

func (f *fetcher) requestStart(requests ...startRequest) {
	f.mu.Lock()
	f.starts = append(f.starts, requests...)
	f.mu.Unlock()
	f.startRequested.Notify()
}

// startLoop serves start requests in batches.
func (f *fetcher) startLoop(ctx context.Context) {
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
func (f *fetcher) tryStart(ctx context.Context, requests []startRequest) (failed []startRequest) {
	// Topic ids are read before offsets: if a topic is recreated in between, the first fetch detects it.
	topics := f.describe(ctx, f.topicAuthority(), f.topics...)
	offsets, fetchErr := f.fetchOffsets(ctx, requests)
	op := fetchStart
	if f.externalOffsets || f.reset != nil {
		op = fetchAwaitStart
	}
	listEnding := sync.OnceValues(func() ([]string, error) { return f.client.EndingTransactions(ctx, f.client.Group+"/") })
	var starts []fetchCommand
	for _, r := range requests {
		topic, offset := topics[r.p.Topic()], offsets[r.p.key()]
		result := startResult{err: cmp.Or(topic.err, fetchErr, offset.err)}
		if result.err == nil && r.markers != nil {
			result.err = r.markers.check(func() ([]string, error) {
				ending, err := listEnding()
				f.warnIfListRefused(r.p, err)
				return ending, err
			})
		}
		if txnclient.Classify(result.err) == txnclient.Transient {
			if time.Since(r.since) >= slowStart {
				r.since = time.Now()
				r.p.startDelayed(result.err)
			}
			failed = append(failed, r)
			continue
		}
		if result.err == nil {
			offset.Epoch = offset.trustedEpoch(topic)
			r.p.pin(topic, offset)
			if result.initial = f.initialOffset(r.p, topic, offset); result.initial == nil {
				result.started = make(chan struct{})
				starts = append(starts, fetchCommand{p: r.p, op: op, at: offset.EpochOffset, done: result.started, cancelled: r.ctx.Done()})
			}
		}
		r.result <- result
	}
	f.submit(starts...)
	return failed
}

// initialOffset returns the offset to commit before the partition starts, or nil if none is needed.
func (f *fetcher) initialOffset(p *Partition, topic topicInfo, offset committedOffset) *startOffset {
	f.mu.Lock()
	first := f.firstSeen[p.Topic()]
	f.mu.Unlock()
	logStart := parseStartOffset(kgo.NewOffset().AtStart())
	switch {
	case topic.recreatedSince(offset.metadata):
		return &logStart
	case offset.Offset >= 0 || !f.startOffset.dependsOnTime():
		return nil
	case differentTopics(first.id, topic.id) || int(p.ID()) >= first.partitions:
		return &logStart // every record of the partition is newer than the worker
	}
	return &f.startOffset
}

// pin records the topic and the offset at which the next call of Work starts.
func (p *Partition) pin(topic topicInfo, offset committedOffset) {
	p.mu.Lock()
	recreated := differentTopics(p.topic.id, topic.id) || topic.recreatedSince(offset.metadata)
	p.topic, p.announced, p.start = topic, topic.partitions, offset.Offset
	p.advanced = false
	p.startNote = offset.note
	p.rejections = blame.Count{}
	if p.w.cfg.Handle != nil && !recreated {
		p.rejections = offset.note.Count
	}
	if recreated || offset.Offset < p.committed.Offset() { // Otherwise batches would stay small up to the former offset.
		p.narrowed = narrowing{}
	}
	p.committed = txnclient.NewFloor(p.newCommit(offset.EpochOffset))
	p.startEpoch = offset.Epoch
	p.startIsForeign = offset.Offset >= 0 && sinkctl.IsForeignOffset(offset.metadata, topic.id)
	p.mu.Unlock()
	if recreated {
		p.report(1, fmt.Errorf("starting %s: %w", p.g.Slot(), txnclient.ErrTopicRecreated))
	} else if offset.Offset < 0 {
		p.reportExpiredOffset(topic)
	}
}

// startDelayed reports a start that keeps failing. If this tenure's own open transaction blocks the offset, only the next
// write would end it, and that write waits for the offset. Taking over the transactional id again breaks the cycle.
func (p *Partition) startDelayed(err error) {
	p.report(1, fmt.Errorf("reading the committed offset: %w", err))
	if w := p.Writer(); errors.Is(err, kerr.UnstableOffsetCommit) && w != nil && w.txn.LeftOpen() {
		p.g.Revalidate(fmt.Errorf("a transaction of this tenure was left open: %w", err))
	}
}

func (f *fetcher) fetchOffsets(ctx context.Context, requests []startRequest) (map[txnclient.TopicPartition]committedOffset, error) {
	ctx, cancel := context.WithTimeout(ctx, f.client.Timeout)
	defer cancel()
	offsets, byTopic := map[txnclient.TopicPartition]committedOffset{}, map[string][]int32{}
	for _, r := range requests {
		offsets[r.p.key()] = committedOffset{err: errors.New("OffsetFetch: the response omits the partition")}
		byTopic[r.p.Topic()] = append(byTopic[r.p.Topic()], r.p.ID())
	}
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group = f.client.Group
	for topic, partitions := range byTopic {
		group.Topics = append(group.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic, Partitions: partitions})
	}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.RequireStable, req.Groups = true, append(req.Groups, group)
	resp, err := req.RequestWith(ctx, f.client.Kgo)
	if err != nil {
		return nil, txnclient.WrapError("OffsetFetch", err)
	}
	if len(resp.Groups) != 1 {
		return nil, errors.New("OffsetFetch: the response omits the group")
	}
	for _, t := range resp.Groups[0].Topics {
		for _, p := range t.Partitions {
			offset := committedOffset{EpochOffset: kgo.EpochOffset{Epoch: p.LeaderEpoch, Offset: p.Offset}, err: txnclient.CodeError("OffsetFetch", p.ErrorCode)}
			if p.Metadata != nil {
				offset.note, offset.metadata = cutOffsetNote(*p.Metadata)
			}
			offsets[txnclient.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = offset
		}
	}
	return offsets, txnclient.CodeError("OffsetFetch", resp.Groups[0].ErrorCode)
}

// startOffset is the configured start of a partition that has no committed offset.
type startOffset struct {
	offset       kgo.Offset
	at, relative int64 // -1 is the end of the log, -2 its start
}

func parseStartOffset(o kgo.Offset) startOffset {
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
	if err != nil {
		return 0, err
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
