package worker

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Brokers delete the offsets of a group that has been empty for long. So a Worker without state also keeps each offset in its status,
// as a sinkctl.LastOffset, and commits that again if the group has none:
//
//  1. If the last owner has stopped and knew the outcome of each commit, the offset is final, and the partition continues there.
//  2. Otherwise later records may have been processed. The offset then gets a note that blocks the partition, until an operator
//     accepts it, seeks, or resets the group's offset.
//
// A partition's first commit is published at once. If its owner ends before it has published that, and the offset expires before the
// next owner starts, the partition looks new. An offset from before the first record would close that gap, but would cost each new
// partition a transaction.

// lastOffset returns what the status knows of a missing offset. known is false for a first start, and for a recreated topic.
func (in *input) lastOffset(topic fetch.Topic) (last sinkctl.LastOffset, known bool) {
	last = in.p.loop.LastOffset(in.index)
	return last, last.TopicID == formatTopicID(topic.ID) && !in.p.w.external.Load()
}

// commitLastOffset replaces a missing offset. The offset may be outside the log, which the fetch then reports.
func (in *input) commitLastOffset(ctx context.Context, last sinkctl.LastOffset) error {
	p := in.p
	if last.Final && !in.reportedExpiry.Swap(true) { // Report first, because the outcome of the commit may stay unknown.
		const text = "the group's offset of %s has expired or was deleted, so the partition continues at offset %d, where its last owner stopped; " +
			"no action is needed, unless you meant to process all records again with: %s"
		p.report(ownership.TroubleConfig, fmt.Errorf(text, in.name(), last.Next, sinkctl.SeekCommand(p.w.cfg.Group, in.name(), -1)))
	}
	return in.autoCommit(ctx, in.localCommit(kgo.EpochOffset{Epoch: -1, Offset: last.Next}, fetch.Note{Lost: !last.Final}))
}

// lostOffsetBlock returns nil unless the note of an input's offset blocks the partition.
func (p *Partition) lostOffsetBlock() *sinkctl.Change {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, in := range p.inputs {
		if in.startNote.Lost {
			block := sinkctl.LostOffsetChange(in.name(), in.start)
			block.Next = p.start
			return block
		}
	}
	return nil
}

// decideLostOffset commits the outcome of a request for a blocked partition. An accept applies to all inputs, and a seek only to its own.
func (in *input) decideLostOffset(ctx context.Context, request sinkctl.Request, to kgo.EpochOffset, note fetch.Note) error {
	p := in.p
	applied := note.Outcome == sinkctl.Applied
	if applied && request.Action == sinkctl.Accept && p.join != nil {
		_, err := p.commitInputs(ctx, alignedCommit{positions: p.committedPositions(), decided: in, decision: note})
		return err
	}
	p.mu.Lock()
	note.Lost = in.startNote.Lost && (!applied || request.Action == sinkctl.Cancel)
	p.mu.Unlock()
	return in.autoCommit(ctx, in.localCommit(to, note))
}

// noteOffsets puts the committed offsets into the partition's status. settled is as in Loop.SetLastStates.
func (p *Partition) noteOffsets(settled bool) {
	offsets := make([]sinkctl.LastOffset, len(p.inputs))
	for i, at := range p.committedPositions() {
		if at.Offset >= 0 && !p.w.external.Load() {
			offsets[i] = sinkctl.LastOffset{TopicID: formatTopicID(p.inputs[i].stream.Topic().ID), Next: at.Offset}
		}
	}
	p.loop.SetLastOffsets(offsets, settled)
}

// transact commits a transaction of Work or Handle, and remembers an unknown outcome.
func (p *Partition) transact(ctx context.Context, output []*kgo.Record, at *txnclient.Commit, changes ...*kgo.Record) (fence.Verdict, error) {
	verdict, err := p.txnWriter().Commit(ctx, output, at, changes...)
	if verdict == fence.Unknown {
		p.inDoubt.Store(true)
	}
	return verdict, err
}

// isSettled reports whether the outcome of each transaction is known. It ignores plain commits, which do not exclude a repeat anyway.
func (p *Partition) isSettled() bool { return p.commits.Load() == 0 && !p.inDoubt.Load() }
