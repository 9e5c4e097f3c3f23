package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/state"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// begin starts fetching at the committed offset. It waits for open transactions that include the offset.
func (in *input) begin(ctx context.Context) error {
	p := in.p
	p.mu.Lock()
	markers := p.markers
	p.mu.Unlock()
	for initialized := false; ; initialized = true {
		result, err := receive(ctx, p, in.stream.Start(ctx, markers))
		if err := cmp.Or(err, result.Err); err != nil {
			return fmt.Errorf("reading the committed offset: %w", err)
		}
		isNew, err := in.isNew(ctx) // This stores the topicAtFirstStart even if the partition has an offset.
		if err != nil {
			return err
		}
		if result.Initial == nil {
			if _, err := receive(ctx, p, result.Started); err != nil || p.w.fetcher.Reset() == nil {
				return err
			}
			return in.startOrReset(ctx, p.w.fetcher.Reset())
		}
		if initialized {
			return errors.New("the initial offset was deleted right after its commit")
		}
		switch last, known := in.lastOffset(in.stream.Topic()); {
		case known:
			err = in.commitLastOffset(ctx, last)
		case isNew:
			err = in.commitInitial(ctx, kgo.NewOffset().AtStart())
		default:
			err = in.commitInitial(ctx, *result.Initial)
		}
		if err != nil {
			return fmt.Errorf("committing the initial offset: %w", err)
		}
	}
}

// isNew reports whether kgo.ConsumeStartOffset would skip the records of an added partition.
func (in *input) isNew(ctx context.Context) (bool, error) {
	if !in.p.w.fetcher.SkipsAtStart() {
		return false, nil
	}
	return in.isAdded(ctx)
}

// commitInitial resolves a start offset and commits it. Otherwise "the end of the log" would move with each restart, and
// the records in between would be skipped.
func (in *input) commitInitial(ctx context.Context, start kgo.Offset) error {
	offset, err := in.stream.Resolve(ctx, start)
	if err != nil {
		return err
	}
	in.p.mu.Lock()
	at := in.newCommit(kgo.EpochOffset{Epoch: -1, Offset: offset})
	in.p.mu.Unlock()
	return in.autoCommit(ctx, at)
}

// setStart records the topic and the offset at which the next call of Work starts. It reports a recreated topic or a mirrored
// offset. isLost means that begin must replace a missing offset.
func (in *input) setStart(topic fetch.Topic, offset fetch.Committed) (isLost bool) {
	p := in.p
	p.inDoubt.Store(false) // The offset is stable.
	p.mu.Lock()
	recreated := in.stream.Pin(topic, offset)
	in.start = offset.Offset
	in.startNote = offset.Note
	in.summary = offset.Note.State
	if p.store == nil || topic.RecreatedSince(offset.Metadata) {
		in.summary = state.Summary{}
	}
	if in == p.input { // Every input's offset stores the same count of dead letters, so the first is enough.
		p.rejections = blame.Count{}
		if p.w.cfg.Handle != nil && !recreated {
			p.rejections = offset.Note.Count
		}
	}
	in.committed = txnclient.NewFloor(offset.EpochOffset)
	in.startEpoch = offset.Epoch
	in.startIsForeign = offset.Offset >= 0 && sinkctl.IsForeignOffset(offset.Metadata, topic.ID)
	in.mirrored = ""
	if topic.Mirrored(offset.Metadata) {
		in.mirrored = offset.Metadata
	}
	mayRepeat := in.mirrored != "" && !in.hasMirroredState() && !p.w.external.Load()
	p.mu.Unlock()
	switch {
	case recreated:
		p.report(ownership.TroubleDataLoss, fmt.Errorf("starting %s: %w", in.name(), txnclient.ErrTopicRecreated))
	case offset.Offset < 0:
		_, isLost = in.lastOffset(topic)
	case mayRepeat && !in.reportedMove.Swap(true):
		p.report(ownership.TroubleConfig, sinkctl.MoveWarning(in.name(), offset.Offset))
	}
	return isLost
}

// startDelayed reports a start that keeps failing. If this tenure's own open transaction blocks the offset, only the next
// write would end it, and that write waits for the offset. Taking over the transactional id again breaks the cycle.
func (p *Partition) startDelayed(err error, waited time.Duration) {
	if waited >= hookutil.LongWait(p.loop.Timing.RequestTimeout) {
		p.report(ownership.TroubleWaiting, fmt.Errorf("reading the committed offset: %w", err))
	}
	if w := p.txnWriter(); errors.Is(err, kerr.UnstableOffsetCommit) && w != nil && w.LeftOpen() {
		p.g.Revalidate(fmt.Errorf("a transaction of this tenure was left open: %w", err))
	}
}

// startOrReset starts fetching at the committed offset, or at reset if that offset is outside the log.
func (in *input) startOrReset(ctx context.Context, reset *kgo.Offset) error {
	at := in.stream.State().Position
	var resetTo *kgo.Offset
	if at.Offset >= 0 {
		log, err := in.stream.Log(ctx)
		if err != nil {
			return err
		}
		// With a leader epoch, kgo finds the point of a truncation.
		if at.Offset < log.Start || at.Offset > log.End && at.Epoch < 0 {
			if resetTo, err = in.commitReset(ctx, *reset); err != nil {
				return fmt.Errorf("resetting an offset that is outside the log: %w", err)
			}
		}
	}
	_, err := receive(ctx, in.p, in.stream.StartOrReset(ctx, at, resetTo))
	return err
}

// commitReset resolves a reset offset and commits it. Otherwise a restart would resolve it again, and skip more records.
func (in *input) commitReset(ctx context.Context, reset kgo.Offset) (*kgo.Offset, error) {
	p := in.p
	offset, err := in.stream.Resolve(ctx, reset)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	expected := in.start
	at := kgo.EpochOffset{Epoch: -1, Offset: offset}
	commit := in.commitWithNote(at, in.startNote) // Keep the note: the result of the operator's request in it may not be published yet.
	p.mu.Unlock()
	in.stream.ReportGap(expected, offset) // Report first, because the outcome of the commit may stay unknown.
	if err := in.autoCommit(ctx, commit); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	in.start = offset
	in.startEpoch = -1
	in.committed = txnclient.NewFloor(at)
	return new(kgo.NewOffset().At(offset)), nil
}
