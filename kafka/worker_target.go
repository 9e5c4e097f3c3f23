package kafka

import (
	"context"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/partition"
	"github.com/tenure-go/tenure/internal/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// groupTarget is the partition.Target of Work and Handle. Its position is the group's offset, and it commits the decision on an
// operator's request as a note in that offset's metadata.
type groupTarget struct{ p *Partition }

func newGroupTarget(p *Partition, _ *partition.Loop) partition.Target { return groupTarget{p} }

func (t groupTarget) Kind() sinkctl.Kind {
	return sinkctl.Kind{Worker: true, External: t.p.w.external.Load()}
}

// Load uses the offset that Begin has read.
func (t groupTarget) Load(ctx context.Context) error {
	p := t.p
	p.mu.Lock()
	note := p.startNote
	p.mu.Unlock()
	at := sinkctl.Position{TopicID: formatTopicID(p.TopicID()), Next: max(0, p.Start()), Request: note.Request}
	if note.Request == "" {
		at.Request = sinkctl.LastDecided(ctx, p.loop.Log, p.g.Slot())
	} else if err := p.loop.PublishResult(ctx, note.Request, note.Outcome, at.Next); err != nil {
		return err
	}
	p.loop.Loaded(at, nil)
	return nil
}

func formatTopicID(id [16]byte) string { return hex.EncodeToString(id[:]) }

func (t groupTarget) Decide(ctx context.Context, request sinkctl.Request, outcome sinkctl.Outcome, logStart int64) error {
	p := t.p
	to := kgo.EpochOffset{Epoch: p.StartEpoch(), Offset: p.Start()}
	switch {
	case outcome == sinkctl.Applied && request.MovesOffset():
		to = kgo.EpochOffset{Epoch: -1, Offset: request.Target(logStart)}
	case to.Offset < 0:
		to.Offset = logStart
	}
	p.mu.Lock()
	commit := p.newCommit(to)
	commit.Metadata = fetch.Note{Request: request.ID, Outcome: outcome, Count: p.rejections}.AddTo(p.stream.Topic().OffsetMetadata())
	p.mu.Unlock()
	return p.autoCommit(ctx, commit)
}

func (t groupTarget) Run(stop, writing context.Context) error {
	if t.p.w.cfg.Handle != nil {
		return handleRecords(stop, writing, t.p)
	}
	return t.p.w.cfg.Work(stop, t.p)
}

func (groupTarget) Describe(error) string { return "" }

// Activity names the record of a handler, because that commits all records before it. A write to Kafka ends by itself, so there
// is no wait to limit.
func (t groupTarget) Activity() (current *int64, progress time.Time) {
	pending := t.p.loop.Pending()
	known := pending.Records == 1 || pending.Records > 1 && t.p.w.cfg.Handle != nil
	if known && t.p.commits.Load() == 0 && !t.Kind().External {
		current = &pending.First
	}
	return current, time.Now()
}

// noteCommit tells the loop of a commit, if the group's offset is the partition's position.
func (p *Partition) noteCommit(at txnclient.Commit) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if at.Floor == p.committed && p.loop.Target.Kind().Worker {
		position := p.loop.Position()
		position.Next = p.committed.Offset()
		p.loop.Stored(position)
	}
}

// reportExpiredOffset tells why a partition that has been consumed before has no committed offset. A sink does that itself.
func (p *Partition) reportExpiredOffset(topic fetch.Topic) {
	previous := sinkctl.StatusOf(p.loop.Log, p.g.Slot())
	if p.w.external.Load() || previous == nil || previous.Position == nil {
		return
	}
	if at := previous.Position; at.Next == 0 || at.TopicID != formatTopicID(topic.ID) || p.reportedExpiry.Swap(true) {
		return
	}
	p.report(1, fmt.Errorf("%s starts over at kgo.ConsumeStartOffset, which repeats or skips records: the group's offset was at least %d, and has expired "+
		"or was deleted; raise the brokers' offsets.retention.minutes, and use 'tenure sink seek' to move the partition", p.g.Slot(), previous.Position.Next))
}
