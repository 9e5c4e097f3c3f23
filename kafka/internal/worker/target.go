package worker

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/state"
	"github.com/tenure-go/tenure/kafka/internal/timers"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// groupTarget is the partition.Target of Work and Handle. Its position is the group's offset, and it commits the decision on an
// operator's request as a note in that offset's metadata.
type groupTarget struct {
	p     *Partition
	block *sinkctl.Change // Why the last Load has blocked the partition, or nil.
}

func newGroupTarget(p *Partition, _ *partition.Loop) partition.Target { return &groupTarget{p: p} }

func (t *groupTarget) Kind() sinkctl.Kind {
	return sinkctl.Kind{Worker: true, External: t.p.w.external.Load(), Stateful: t.p.store != nil}
}

// Load uses the offsets that Begin has read, and then restores the state.
func (t *groupTarget) Load(ctx context.Context) error {
	return t.p.loop.AwaitBrokers(func() error { return t.load(ctx) })
}

func (t *groupTarget) load(ctx context.Context) error {
	p := t.p
	var positions []sinkctl.Position
	for _, in := range p.inputs {
		at, err := in.loadPosition(ctx)
		if err != nil {
			return err
		}
		positions = append(positions, at)
	}
	if lost := p.lostOffsetBlock(); lost != nil || p.store == nil {
		t.block = lost
		p.noteOffsets(lost == nil)
		p.loop.Loaded(t.block, positions...)
		return nil
	}
	p.loop.SetLastOffsets(make([]sinkctl.LastOffset, len(p.inputs)), false) // The state's own record replaces them.
	p.loop.Loaded(t.block, positions...)
	p.loadFiring()
	err := p.withProgress(func() (err error) {
		t.block, err = p.restore(ctx)
		return err
	})
	p.loop.Loaded(t.block, positions...)
	return err
}

// loadPosition returns the position at which the input starts. If the offset's note has the decision on an operator's request, it
// publishes that decision.
func (in *input) loadPosition(ctx context.Context) (sinkctl.Position, error) {
	p := in.p
	p.mu.Lock()
	note := in.startNote
	at := sinkctl.Position{TopicID: formatTopicID(in.stream.Topic().ID), Next: max(0, in.start), Request: note.Request}
	p.mu.Unlock()
	if note.Request == "" {
		at.Request = sinkctl.LastDecided(ctx, p.loop.Log, in.name())
		return at, nil
	}
	if err := p.loop.PublishResult(ctx, in.index, note.Request, note.Outcome, at.Next); err != nil {
		return at, err
	}
	in.skipMissedPeriods(note)
	return at, nil
}

func formatTopicID(id [16]byte) string { return hex.EncodeToString(id[:]) }

// Decide commits the outcome of an operator's request. It can remove timers, but changes no value of the state. If the state does not
// match the offsets, an accept or a seek declares that the restored state belongs to the new offsets.
func (t *groupTarget) Decide(ctx context.Context, request sinkctl.Request, outcome sinkctl.Outcome, logStart int64) error {
	p := t.p
	in := p.inputs[slices.Index(p.loop.Inputs, request.Partition)]
	p.mu.Lock()
	to := kgo.EpochOffset{Epoch: in.startEpoch, Offset: in.start}
	note := fetch.Note{Request: request.ID, Outcome: outcome, Count: p.rejections, State: in.summary}
	p.mu.Unlock()
	switch {
	case outcome == sinkctl.Applied && request.MovesOffset():
		to = kgo.EpochOffset{Epoch: -1, Offset: request.Target(logStart)}
	case to.Offset < 0:
		to.Offset = logStart
	}
	if t.block != nil && t.block.Kind == sinkctl.LostOffset {
		t.block = nil
		return in.decideLostOffset(ctx, request, to, note)
	}
	matches := t.block == nil || t.block.Kind == sinkctl.Timers
	if p.store == nil {
		p.noteOffsets(false) // The next Load reads the outcome.
	} else if matches {
		p.noteState(p.committedPositions(), false)
	}
	switch {
	case outcome != sinkctl.Applied:
	case request.Action == sinkctl.Skip && request.Timer != "":
		return in.skipTimer(ctx, request.Timer, to, note)
	case request.Action == sinkctl.Accept && matches:
		return in.removeAllTimers(ctx, note)
	default:
		p.setFiring(timers.None) // The request may move the offset back, to records that must precede the due timers.
	}
	if matches || outcome != sinkctl.Applied || request.Action == sinkctl.Cancel {
		return in.autoCommit(ctx, in.commitWithNote(to, note))
	}
	return t.unblock(ctx, request, in, to, note)
}

// unblock commits the summary of the restored state with new offsets. An accept applies to all inputs, and so does the exact seek that
// the block has proposed as its remedy. Any other seek applies only to its own input, so a join stays blocked while the offset of another
// input is still wrong.
func (t *groupTarget) unblock(ctx context.Context, request sinkctl.Request, in *input, to kgo.EpochOffset, note fetch.Note) error {
	p := t.p
	seeks := request.Action == sinkctl.Seek
	exact := t.block.IsRemedy(request)
	t.block = nil
	note.State = p.summarize(p.store.Content())
	positions := p.committedPositions()
	positions[in.index] = to
	for i, summary := range p.summaries() {
		switch other := p.inputs[i]; {
		case other == in || !seeks:
		case exact:
			positions[i] = kgo.EpochOffset{Epoch: -1, Offset: p.loop.LastState(i).Next}
		case summary != note.State || other.hasMirroredState():
			return in.autoCommit(ctx, in.localCommit(to, note))
		}
	}
	_, err := p.commitInputs(ctx, alignedCommit{positions: positions, summary: note.State, decided: in, decision: note})
	if err == nil {
		p.noteState(positions, false)
	}
	return err
}

func (t *groupTarget) Run(stop, writeCtx context.Context) error {
	p := t.p
	if t.block != nil {
		return fmt.Errorf("%s: %s", t.block.Cause(), t.block.Instructions(p.w.cfg.Group, cmp.Or(t.block.Remedy.Partition, p.name())))
	}
	if p.join != nil {
		if err := p.join.Start(stop); err != nil {
			return fmt.Errorf("reading the ends of the joined partitions: %w", err)
		}
		p.warnOfMissedRows(stop)
	}
	if p.store != nil && p.w.cfg.Work != nil {
		withState := &stateContext{stop, State{p: p, buffer: state.Buffer{Store: p.store}}}
		defer withState.state.ended.Store(true)
		p.workState = &withState.state.buffer
		stop = withState
	}
	if p.store != nil {
		defer func() { p.noteState(p.committedPositions(), p.store.IsCurrent()) }()
	} else {
		defer func() { p.noteOffsets(p.isSettled()) }()
	}
	if p.w.cfg.Aligned {
		p.idleSince = time.Now()
		p.setFailed(nil)
		defer p.endCommits()
	}
	if p.w.cfg.Handle != nil {
		return handleRecords(stop, writeCtx, p, brokerLink{p})
	}
	return p.w.cfg.Work(stop, p)
}

func (*groupTarget) Describe(error) string { return "" }

// Activity returns the first uncommitted record if it is the only one, or if the Worker has Handle, which commits all records before the
// one that it waits for. progress is always now, because a write to Kafka has its own time limits.
func (t *groupTarget) Activity() (current *int64, progress time.Time) {
	pending := t.p.loop.Pending()
	known := pending.Records == 1 || pending.Records > 1 && t.p.w.cfg.Handle != nil
	if known && t.p.commits.Load() == 0 && !t.Kind().External {
		current = &pending.First
	}
	return current, time.Now()
}

// noteCommit tells the loop of a commit, if the group's offset is the partition's position.
func (in *input) noteCommit(at txnclient.Commit) {
	p := in.p
	p.mu.Lock()
	defer p.mu.Unlock()
	if at.Floor == in.committed && p.loop.Target.Kind().Worker {
		position := p.loop.Position(in.index)
		position.Next = in.committed.Offset()
		p.loop.Stored(in.index, position)
	}
}
