package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/blame"
	"github.com/tenure-go/tenure/internal/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// begin starts fetching at the committed offset. It waits for open transactions that include the offset.
func (p *Partition) begin(ctx context.Context) error {
	p.mu.Lock()
	markers := p.markers
	p.mu.Unlock()
	for initialized := false; ; initialized = true {
		result, err := receive(ctx, p, p.stream.Start(ctx, markers))
		if err := cmp.Or(err, result.Err); err != nil {
			return fmt.Errorf("reading the committed offset: %w", err)
		}
		if result.Initial == nil {
			if _, err := receive(ctx, p, result.Started); err != nil || p.w.fetcher.Reset() == nil {
				return err
			}
			return p.startOrReset(ctx, p.w.fetcher.Reset())
		}
		if initialized {
			return errors.New("the initial offset was deleted right after its commit")
		}
		if err := p.commitInitial(ctx, *result.Initial); err != nil {
			return fmt.Errorf("committing the initial offset: %w", err)
		}
	}
}

// commitInitial resolves a start offset and commits it. Otherwise "the end of the log" would move with each restart, and
// the records in between would be skipped.
func (p *Partition) commitInitial(ctx context.Context, start kgo.Offset) error {
	offset, err := p.stream.Resolve(ctx, start)
	if err != nil {
		return err
	}
	p.mu.Lock()
	at := p.newCommit(kgo.EpochOffset{Epoch: -1, Offset: offset})
	p.mu.Unlock()
	return p.autoCommit(ctx, at)
}

// pin records the topic and the offset at which the next call of Work starts.
func (p *Partition) pin(topic fetch.Topic, offset fetch.Committed) {
	p.mu.Lock()
	recreated := p.stream.Pin(topic, offset)
	p.start = offset.Offset
	p.startNote = offset.Note
	p.rejections = blame.Count{}
	if p.w.cfg.Handle != nil && !recreated {
		p.rejections = offset.Note.Count
	}
	p.committed = txnclient.NewFloor(p.newCommit(offset.EpochOffset))
	p.startEpoch = offset.Epoch
	p.startIsForeign = offset.Offset >= 0 && sinkctl.IsForeignOffset(offset.Metadata, topic.ID)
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

// startOrReset starts fetching at the committed offset, or at reset if that offset is outside the log.
func (p *Partition) startOrReset(ctx context.Context, reset *kgo.Offset) error {
	at := p.stream.State().Position
	var resetTo *kgo.Offset
	if at.Offset >= 0 {
		log, err := p.Log(ctx)
		if err != nil {
			return err
		}
		// With a leader epoch, kgo finds the point of a truncation.
		if at.Offset < log.Start || at.Offset > log.End && at.Epoch < 0 {
			if resetTo, err = p.commitReset(ctx, *reset); err != nil {
				return fmt.Errorf("resetting an offset that is outside the log: %w", err)
			}
		}
	}
	_, err := receive(ctx, p, p.stream.StartOrReset(ctx, at, resetTo))
	return err
}

// commitReset resolves a reset offset and commits it. Otherwise a restart would resolve it again, and skip more records.
func (p *Partition) commitReset(ctx context.Context, reset kgo.Offset) (*kgo.Offset, error) {
	offset, err := p.stream.Resolve(ctx, reset)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	expected := p.start
	commit := p.newCommit(kgo.EpochOffset{Epoch: -1, Offset: offset})
	commit.Metadata = p.startNote.AddTo(p.stream.Topic().OffsetMetadata()) // Its result may not be published yet.
	p.mu.Unlock()
	p.stream.ReportGap(expected, offset) // The outcome of the commit may stay unknown.
	if err := p.autoCommit(ctx, commit); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.start = offset
	p.startEpoch = -1
	p.committed = txnclient.NewFloor(commit)
	return new(kgo.NewOffset().At(offset)), nil
}
