package worker

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/slotname"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership/fence"
)

type partitionAccess = access.To[partitionInternals]

// partitionInternals is what a sink reaches through a kafka.Partition.
type partitionInternals struct{ p *Partition }

// SinkControl publishes the partition's status, and receives operators' requests.
func (i partitionInternals) SinkControl() sinkctl.Partition { return i.p.control() }

func (p *Partition) control() partitionControl { return partitionControl{p.w.member.Log, p} }

type partitionControl struct {
	claimlog.CurrentHints
	p *Partition
}

func (c partitionControl) Consumes(topic string) bool {
	return slices.Contains(c.p.w.fetcher.Topics(), topic)
}

func (c partitionControl) StartIsForeign() bool {
	c.p.mu.Lock()
	defer c.p.mu.Unlock()
	return c.p.startIsForeign
}

func (c partitionControl) StartMark() sinkctl.Position {
	c.p.mu.Lock()
	defer c.p.mu.Unlock()
	return c.p.startNote.Sink.At(c.p.start)
}

func (c partitionControl) ReadMark(ctx context.Context, topic string, partition int32) (sinkctl.Position, error) {
	last, err := c.p.w.fetcher.LastCommit(ctx, txnclient.TopicPartition{Topic: topic, Partition: partition})
	return last.Note.Sink.At(last.Offset), err
}

func (c partitionControl) Offsets(ctx context.Context) (map[string]sinkctl.Position, error) {
	topics, err := c.p.w.fetcher.TopicsSince(ctx, time.Now())
	if err != nil {
		return nil, err
	}
	committed, err := c.p.w.fetcher.AllOffsets(ctx)
	if err != nil {
		return nil, err
	}
	offsets := map[string]sinkctl.Position{}
	for name, topic := range topics {
		for number := range int32(topic.Partitions) {
			at := txnclient.TopicPartition{Topic: name, Partition: number}
			offset, found := committed[at]
			if offset.Err != nil {
				return nil, offset.Err
			}
			if !found {
				offset.Offset = -1
			}
			offsets[at.String()] = sinkctl.Position{TopicID: formatTopicID(topic.ID), Next: offset.Offset}
		}
	}
	return offsets, nil
}

func (c partitionControl) CommitMark(ctx context.Context, stored sinkctl.Position) error {
	at, err := c.p.offsetAt(stored.Next)
	verdict := fence.NotApplied
	if err == nil {
		at.Metadata = fetch.Note{Sink: sinkctl.NewMark(stored)}.AddTo(c.p.stream.Topic().OffsetMetadata())
		verdict, err = c.p.commitPlain(ctx, at)
	}
	_, err = c.p.reportCommit(ctx, verdict, err)
	return err
}

func (c partitionControl) Cluster() (id string, startIsMirrored bool) {
	c.p.mu.Lock()
	defer c.p.mu.Unlock()
	return c.p.stream.Topic().Cluster, c.p.mirrored != ""
}

func (c partitionControl) IsAdded(ctx context.Context) (bool, error) { return c.p.isAdded(ctx) }

func (c partitionControl) Resolve(ctx context.Context, start kgo.Offset) (offset int64, _ error) {
	err := c.p.loop.AwaitBrokers(func() (err error) {
		offset, err = c.p.stream.ResolveWithRetry(ctx, start)
		return err
	})
	return offset, err
}

// onHint passes the messages of operators to their partitions.
func (w *Worker) onHint(scope, key string) {
	slot := sinkctl.PartitionOf(scope, key)
	if topic, id, ok := slotname.Split(slot); ok && w.cfg.CoPartitioned && slices.Contains(w.cfg.Topics, topic) {
		slot = slotname.Join(slices.Min(w.cfg.Topics), id)
	}
	w.mu.Lock()
	p := w.partitions[slot]
	w.mu.Unlock()
	if p != nil {
		p.loop.Requested()
	}
}
