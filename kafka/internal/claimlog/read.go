package claimlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

// readLoop follows the log until it is closed or becomes invalid.
func (l *Log) readLoop(ctx context.Context, onChange func(Change)) {
	defer close(l.Done)
	var err error
	for err == nil {
		var records []*kgo.Record
		records, err = l.poll(ctx, l.cl)
		for i := 0; i < len(records) && err == nil; i++ {
			var c Change
			if c, err = l.apply(records[i]); err == nil && onChange != nil {
				onChange(c)
			}
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = err
	close(l.changed)
}

// unreadable is an ErrLogInvalid whose text suggests no damage, because the usual cause is a missing ACL.
type unreadable struct{ cause error }

func (e unreadable) Error() string { return "fetching the claims: " + e.cause.Error() }

func (e unreadable) Unwrap() []error { return []error{ErrLogInvalid, e.cause} }

// poll fetches the next records. It drops records that arrive with a fatal error, as they may follow a gap.
func (l *Log) poll(ctx context.Context, cl *kgo.Client) ([]*kgo.Record, error) {
	fetches := cl.PollFetches(ctx)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	var failure error
	fetches.EachPartition(func(p kgo.FetchTopicPartition) { failure = cmp.Or(failure, kclient.FetchFailure(p.FetchPartition)) })
	if failure != nil {
		return nil, unreadable{kclient.WithACL(failure, "Read on topic "+l.topic)}
	}
	if fetches.Err() != nil {
		if err := l.checkTopicID(ctx); err != nil {
			return nil, err
		}
	}
	return fetches.Records(), nil
}

// checkTopicID returns an error if the topic was deleted or recreated, which kgo needs over ten seconds to
// tell from a leader election. It retries a missing topic, because a restarted broker may not know it yet.
func (l *Log) checkTopicID(ctx context.Context) error {
	for range 10 {
		if err := retry.Sleep(ctx, 100*time.Millisecond); err != nil {
			return err
		}
		_, id, err := kclient.DescribeTopic(ctx, l.admin, l.topic)
		switch {
		case err == nil && id != l.TopicID:
			return fmt.Errorf("%w: the topic %s was recreated: its id was %s and is %s", ErrLogInvalid, l.topic, l.TopicID, id)
		case !errors.Is(err, kerr.UnknownTopicOrPartition):
			return context.Cause(ctx)
		}
	}
	return fmt.Errorf("%w: the topic %s %w", ErrLogInvalid, l.topic, ErrDeleted)
}

// apply applies a record to the state. A control record's key is not ours, so it counts as foreign.
func (l *Log) apply(r *kgo.Record) (Change, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c, err := l.state.apply(position{r.LeaderEpoch, r.Offset}, r.Key, r.Value)
	if err != nil {
		return c, fmt.Errorf("%w: %w", ErrLogInvalid, err)
	}
	if l.forSlots != "" && (c.Kind == kindQueueMode || c.Kind == KindQueueReady) {
		return c, fmt.Errorf("%w: %w", ErrLogInvalid, errQueueMode(l.forSlots))
	}
	if r.Offset > l.next {
		l.gaps++
		l.gapEnd = r.Offset
	}
	c.Gaps = l.gaps
	l.queues.apply(&c, r.Timestamp)
	l.noteGrant(c, r.Timestamp)
	if c.Kind == kindForeign {
		l.applyHint(&c, string(r.Key), r.Value)
		l.applyJob(string(r.Key), r.Value)
	}
	l.next = r.Offset + 1
	if c.Kind != kindForeign && c.Kind != kindDamaged && c.Kind != KindTombstone {
		l.lastValid = r.Offset
	}
	l.highest = max(l.highest, c.Granted, ownership.Token(l.state.base))
	if w := l.waiting[c.Attempt]; w != nil && c.Granted > 0 {
		delete(l.waiting, c.Attempt)
		w <- c.Granted // Buffered.
	}
	close(l.changed)
	l.changed = make(chan struct{})
	return c, nil
}

// markDelay is how long Sync waits for the reader before it appends a mark.
const markDelay = time.Second

// Sync waits until every record that was in the log at the time of the call has been read.
func (l *Log) Sync(ctx context.Context) error {
	end, err := l.listOffset(ctx, l.admin.ListEndOffsets)
	var start int64
	if err == nil && l.Position() < end { // An empty log need not start at offset 0.
		start, err = l.listOffset(ctx, l.admin.ListStartOffsets)
	}
	if err != nil {
		return fmt.Errorf("listing the offsets of the claims log: %w", kclient.WithRemedy(err))
	}
	// The last offsets are empty if compaction removed foreign tombstones. A mark gives the reader a record to
	// reach.
	stuck := time.NewTimer(markDelay)
	defer stuck.Stop()
	if l.readOnly {
		stuck.Stop()
	}
	for end > start {
		changed, err := l.progress(end)
		if err != nil || changed == nil {
			return err
		}
		select {
		case <-changed:
		case <-stuck.C:
			if _, err := l.append(ctx, Record{Kind: kindMark, nonce: newNonce()}); err != nil {
				return err
			}
		case <-ctx.Done():
			return fmt.Errorf("reading the claims log to offset %d, now at %d: %w", end, l.Position(), context.Cause(ctx))
		}
	}
	return nil
}

func (l *Log) listOffset(ctx context.Context, list func(context.Context, ...string) (kadm.ListedOffsets, error)) (int64, error) {
	offsets, err := list(ctx, l.topic)
	listed, _ := offsets.Lookup(l.topic, 0)
	return listed.Offset, cmp.Or(err, offsets.Error())
}

// progress returns nil if the reader has reached offset, or else a channel that is closed when it
// advances.
func (l *Log) progress(offset int64) (<-chan struct{}, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.err != nil:
		return nil, l.err
	case l.next >= offset:
		return nil, nil
	}
	return l.changed, nil
}

// Replay reads the log again from its start to its current end and calls visit for each record.
func (l *Log) Replay(ctx context.Context, visit func(c Change, written time.Time)) error {
	if err := l.Sync(ctx); err != nil {
		return err
	}
	// Compaction removes such a record only after a later one has replaced it, so this offset is always reached.
	l.mu.Lock()
	last := l.lastValid
	l.mu.Unlock()
	state := newLogState(l.TopicID)
	queues := newQueueState()
	return l.reread(ctx, last, func(r *kgo.Record) error {
		c, err := state.apply(position{r.LeaderEpoch, r.Offset}, r.Key, r.Value)
		if err != nil {
			return err
		}
		queues.apply(&c, r.Timestamp)
		visit(c, r.Timestamp)
		return nil
	})
}

// reread reads the log from its start with a new client, until it has visited a record at or after the offset last.
func (l *Log) reread(ctx context.Context, last int64, visit func(*kgo.Record) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	cl, err := l.connect(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	defer stop(nil) // Runs first, so that Close waits for no broker.
	defer context.AfterFunc(l.cl.Context(), func() { stop(ErrLogInvalid) })()
	for reached := int64(-1); reached < last; {
		records, err := l.poll(ctx, cl)
		if err != nil {
			return err
		}
		for _, r := range records {
			if err := visit(r); err != nil {
				return err
			}
			reached = r.Offset
		}
	}
	return nil
}

// CheckCurrent waits until the reader has reached the log's end. Unlike Sync, it fails if the log has become shorter
// than what was read, which the reader itself may notice much later.
func (l *Log) CheckCurrent(ctx context.Context) error {
	read := l.Position()
	end, err := l.endOffset(ctx)
	if err != nil {
		return fmt.Errorf("listing the end of the claims log: %w", kclient.WithRemedy(err))
	}
	if end < read {
		return fmt.Errorf("the claims log ends at offset %d, but was read to offset %d", end, read)
	}
	return l.readTo(ctx, end)
}

func (l *Log) endOffset(ctx context.Context) (int64, error) {
	const latest = -1
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Timestamp = latest
	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic = l.topic
	topic.Partitions = append(topic.Partitions, partition)
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = append(req.Topics, topic)
	if leader, _, _ := l.cl.PartitionLeader(l.topic, 0); leader >= 0 { // kgo would first send a Metadata request.
		if end, err := listedOffset(req.RequestWith(ctx, l.cl.Broker(int(leader)))); err == nil {
			return end, nil
		}
	}
	return listedOffset(req.RequestWith(ctx, l.cl))
}

func listedOffset(resp *kmsg.ListOffsetsResponse, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, errors.New("the response omits the partition")
	}
	result := resp.Topics[0].Partitions[0]
	return result.Offset, kerr.ErrorForCode(result.ErrorCode)
}

// readTo waits until the reader has reached an offset.
func (l *Log) readTo(ctx context.Context, offset int64) error {
	for {
		changed, err := l.progress(offset)
		if err != nil || changed == nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("reading the claims log to offset %d, now at %d: %w", offset, l.Position(), context.Cause(ctx))
		}
	}
}
