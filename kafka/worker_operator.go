package kafka

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/blame"
	"github.com/tenure-go/tenure/internal/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// A Worker decides an operator's request as a sink does (sinkpos.Decision), with the group's offset as its position. It commits
// the decision as a note in that offset's metadata, and reads no record until the result is in the claims log.

// obeyOperators returns nil when Work may start, and sinkctl.ErrRestart if the offset must be read again.
func (p *Partition) obeyOperators(ctx context.Context, requested <-chan struct{}) error {
	p.mu.Lock()
	note := p.startNote
	topic := p.stream.Topic()
	at := sinkctl.Position{TopicID: hex.EncodeToString(topic.ID[:]), Next: max(0, p.start)}
	p.mu.Unlock()
	if note.Request != "" {
		if err := p.owner.PublishResult(ctx, note.Request, note.Outcome, at.Next); err != nil {
			return err
		}
	}
	request, err := p.owner.NextRequest(ctx, note.Request)
	if err != nil {
		return err
	}
	at.Request = cmp.Or(note.Request, p.owner.LastDecided(ctx))
	p.owner.MoveTo(at)
	if request == nil {
		return p.owner.AwaitTurn(ctx, requested)
	}
	if err := p.decide(ctx, *request, at); err != nil {
		return fmt.Errorf("deciding an operator's request: %w", err)
	}
	return sinkctl.ErrRestart
}

// decide commits the decision on a request, even a refusal, together with the offset that it leads to.
func (p *Partition) decide(ctx context.Context, request sinkctl.Request, at sinkctl.Position) error {
	log, err := p.Log(ctx)
	if err != nil {
		return err
	}
	if log.TopicID != p.TopicID() {
		return txnclient.ErrTopicRecreated
	}
	outcome := request.Check(sinkctl.Observed{Position: at, SameChange: request.Change == nil, TopicID: at.TopicID, Start: log.Start, End: log.End})
	if p.w.external.Load() {
		outcome = sinkctl.External
	}
	to := kgo.EpochOffset{Epoch: p.StartEpoch(), Offset: p.Start()}
	switch {
	case outcome == sinkctl.Applied && request.MovesOffset():
		to = kgo.EpochOffset{Epoch: -1, Offset: request.Target(log.Start)}
	case to.Offset < 0:
		to.Offset = log.Start
	}
	p.mu.Lock()
	commit := p.newCommit(to)
	commit.Metadata = fetch.Note{Request: request.ID, Outcome: outcome, Count: p.rejections}.AddTo(p.stream.Topic().OffsetMetadata())
	p.narrowed.Reset()
	p.mu.Unlock()
	return p.autoCommit(ctx, commit)
}

// untilRequested returns the context of Work.
func (p *Partition) untilRequested(ctx context.Context, requested <-chan struct{}) (_ context.Context, stop func()) {
	work, stop := p.owner.UntilRequested(ctx, requested)
	return workContext{work, ctx}, stop
}

// workContext keeps a property of a tenure's context: its Err reads the clock, so work that was frozen stops at once.
type workContext struct {
	context.Context
	held context.Context
}

func (c workContext) Err() error {
	if c.held.Err() != nil {
		<-c.Done()
	}
	return c.Context.Err()
}

// publishStatus publishes the status of a Worker that is no sink, until stop is called.
func (p *Partition) publishStatus(ctx context.Context) (stop func()) {
	p.publishKind()
	p.owner.Working()
	draining, stopDraining := p.owner.DrainContext(ctx)
	stopMonitor := p.owner.Monitor(draining, func() { p.owner.SetCurrentRecord(p.currentRecord()) })
	return func() {
		p.owner.Stopped()
		stopMonitor()
		stopDraining()
	}
}

// currentRecord returns the offset of the record that the user's code has not finished, or nil if that is unknown. A handler
// commits all records before it.
func (p *Partition) currentRecord() *int64 {
	pending, complete := p.uncommitted()
	known := len(pending) == 1 || len(pending) > 1 && p.w.cfg.Handle != nil
	if !known || !complete || p.commits.Load() > 0 || p.w.external.Load() {
		return nil
	}
	return new(pending[0].After.Offset - 1)
}

func (p *Partition) publishKind() {
	p.owner.SetKind(sinkctl.Kind{Worker: true, External: p.w.external.Load()})
}

// noteCommit moves the status to the committed offset.
func (p *Partition) noteCommit(at txnclient.Commit) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.w.isSink || at.Floor != p.committed {
		return
	}
	position := p.owner.Position()
	position.Next = p.committed.Offset()
	p.owner.MoveTo(position)
}

// noteFailure puts a failure into the status. If the error does not say which record has failed, repeated failures make the
// batches smaller until one record is left.
func (p *Partition) noteFailure(err error, called bool, try int) {
	pending, complete := p.uncommitted()
	if called && complete && len(pending) > 0 {
		next := &kgo.Record{Offset: pending[0].After.Offset - 1}
		p.owner.SetNextRecord(next.Offset)
		if failed, _ := blame.RecordOf(err); failed == next.Offset {
			p.narrow(1, true) // Its retries then repeat no later record.
		} else if !p.w.external.Load() {
			p.narrow(len(pending), try > 1)
			if len(pending) == 1 {
				err = blame.AtRecord(next, err)
			}
		}
	}
	p.owner.Failed(err, blame.Describe(err, ""))
}

// uncommitted returns the records of the last batch that are not committed. complete means that all earlier ones are.
func (p *Partition) uncommitted() (pending []fetch.Delivery, complete bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	committed := p.committed.Offset()
	read := p.stream.State()
	pending = read.LastBatch
	for len(pending) > 0 && pending[0].After.Offset <= committed {
		pending = pending[1:]
	}
	return pending, read.BeforeBatch < max(0, committed)
}

// reportExpiredOffset tells why a partition that has been consumed before has no committed offset. A sink does that itself.
func (p *Partition) reportExpiredOffset(topic fetch.Topic) {
	previous := sinkctl.StatusOf(p.owner.Log, p.g.Slot())
	if p.w.external.Load() || previous == nil || previous.Position == nil {
		return
	}
	if at := previous.Position; at.Next == 0 || at.TopicID != hex.EncodeToString(topic.ID[:]) || p.reportedExpiry.Swap(true) {
		return
	}
	p.report(1, fmt.Errorf("%s starts over at kgo.ConsumeStartOffset, which repeats or skips records: the group's offset was at least %d, and has expired "+
		"or was deleted; raise the brokers' offsets.retention.minutes, and use 'tenure sink seek' to move the partition", p.g.Slot(), previous.Position.Next))
}
