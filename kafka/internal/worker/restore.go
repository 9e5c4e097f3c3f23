package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/changelog"
	"github.com/tenure-go/tenure/kafka/internal/state"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// restore reads the state, and compares it with the offsets that Begin has read. It returns the difference, or nil.
func (p *Partition) restore(ctx context.Context) (*sinkctl.Change, error) {
	summaries := p.summaries()
	expected, _ := state.Expected(summaries)
	if expected.Version > state.LatestVersion {
		err := ownership.Invalid("the format of the state", expected.Version, fmt.Sprint("must be at most ", state.LatestVersion), "run the later release of Tenure that wrote it")
		return nil, partition.Blocked("a later release has written the state", err)
	}
	if err := p.readChangelog(ctx, expected.Content); err != nil {
		return nil, fmt.Errorf("restoring the state: %w", blockIfStateFull(err))
	}
	restored, err := p.describeRestore(ctx, expected)
	if err != nil {
		return nil, err
	}
	change := restored.Diagnose()
	summary := p.summarize(restored.Content)
	summary.Partitions = restored.BuiltFor
	// A partition that was added to the topics must store the former partition count in its own summary now. It has read that count from
	// partition 0, where an operator's accept would replace it.
	added := int(p.ID()) >= restored.BuiltFor && expected.Version == 0 && restored.Keys == 0
	if (change == nil || added) && slices.ContainsFunc(summaries, func(s state.Summary) bool { return s != summary }) {
		if _, err := p.commitInputs(ctx, alignedCommit{positions: p.committedPositions(), summary: summary}); err != nil {
			return nil, err
		}
	}
	if change == nil {
		p.store.Adopt()
		p.noteState(p.committedPositions(), true)
	}
	if change == nil && restored.Timers > 0 && !p.store.AllowsTimers {
		change = &sinkctl.Change{Kind: sinkctl.Timers, Next: restored.Inputs[0].Offset}
	}
	p.store.SetReadable(change == nil || change.Kind == sinkctl.Timers)
	return change, nil
}

func (p *Partition) describeRestore(ctx context.Context, expected state.Summary) (r state.Restored, err error) {
	r = state.Restored{
		Content:     p.store.Content(),
		Changelog:   p.w.cfg.StateTopic,
		ChangelogID: formatTopicID(p.layout.changelog),
		Partitions:  p.layout.partitions,
		Group:       p.w.cfg.Group,
		Users:       p.store.Users(),
	}
	for _, in := range p.inputs {
		described, err := in.describe(ctx)
		if err != nil {
			return r, err
		}
		r.Inputs = append(r.Inputs, described)
	}
	if expected.Version == 0 && p.ID() != 0 {
		first, err := p.w.changelog.FirstOrigin(ctx, p.w.cfg.StateTopic, func(barrier *kgo.Record) error { return p.commitBarrier(ctx, barrier) })
		if err != nil {
			return r, fmt.Errorf("checking which group uses the changelog: %w", err)
		}
		r.FirstGroup = cmp.Or(first.Group, r.FirstGroup)
	}
	r.BuiltFor, err = p.formerPartitions(ctx, expected)
	return r, err
}

func (in *input) describe(ctx context.Context) (state.Input, error) {
	d := state.Input{Name: in.name(), TopicID: formatTopicID(in.stream.Topic().ID), Last: in.p.loop.LastState(in.index), LastInLog: true}
	in.p.mu.Lock()
	d.Offset = in.start
	d.Summary = in.summary
	in.newToState = d.Summary.Version == 0 && (d.Last.TopicID != d.TopicID || d.Last.ChangelogID != formatTopicID(in.p.layout.changelog))
	d.Mirrored = in.hasMirroredState()
	in.p.mu.Unlock()
	if d.Summary.Version > 0 || d.Last.TopicID != d.TopicID {
		return d, nil
	}
	log, err := in.stream.Log(ctx)
	d.LastInLog = log.Start <= d.Last.Next && d.Last.Next <= log.End
	return d, err
}

// noteState puts the input offsets that match the current state into the partition's status. settled is as in Loop.SetLastStates.
func (p *Partition) noteState(positions []kgo.EpochOffset, settled bool) {
	var states []sinkctl.LastState
	for i, in := range p.inputs {
		states = append(states, sinkctl.LastState{
			TopicID:     formatTopicID(in.stream.Topic().ID),
			Next:        positions[i].Offset,
			Changelog:   p.w.cfg.StateTopic,
			ChangelogID: formatTopicID(p.layout.changelog),
			Checksum:    p.store.Content().Checksum,
		})
	}
	p.loop.SetLastStates(states, settled)
}

// blockIfStateFull marks state.ErrFull as an error that blocks the partition on this member, because a move could fill the memory of the
// next member too.
func blockIfStateFull(err error) error {
	if errors.Is(err, state.ErrFull) {
		return partition.Blocked(state.ErrFull.Error(), err)
	}
	return err
}

// summaries returns, for each input, the summary of the state that is stored with its committed offset.
func (p *Partition) summaries() (summaries []state.Summary) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, in := range p.inputs {
		summaries = append(summaries, in.summary)
	}
	return summaries
}

func (p *Partition) summarize(content state.Content) state.Summary {
	if p.store == nil {
		return state.Summary{}
	}
	return state.Summary{Version: content.Format(), Content: content, Partitions: p.layout.partitions, Topics: len(p.inputs)}
}

// formerPartitions returns the partition count for which the state was built. An added partition has no summary, although its keys have
// state in other partitions. So the count then comes from the summary of partition 0.
func (p *Partition) formerPartitions(ctx context.Context, own state.Summary) (int, error) {
	count := own.Partitions
	for _, in := range p.inputs {
		if count > 0 {
			break
		}
		last, err := p.w.fetcher.LastCommit(ctx, txnclient.TopicPartition{Topic: in.key.Topic})
		if err != nil {
			return 0, err
		}
		count = last.Note.State.Partitions
	}
	return cmp.Or(count, p.layout.partitions), nil
}

// readChangelog restores the state from the changelog. If an open transaction or a quota delays the restore, it reports the wait and
// continues instead of failing, because any other owner would have to wait too.
func (p *Partition) readChangelog(ctx context.Context, expected state.Content) error {
	defer p.loop.RestoreEnded()
	progress := restoreProgress{p: p, began: time.Now()}
	log := state.Changelog{
		TopicID:  p.layout.changelog,
		Read:     p.w.changelog.Read,
		Commit:   func(barrier *kgo.Record) error { return p.commitBarrier(ctx, barrier) },
		Progress: progress.advance,
	}
	for try := 1; ; try++ {
		err := p.store.Restore(ctx, log, expected)
		if err == nil && progress.end > 0 {
			progress.report(progress.end, true)
		}
		waits := errors.Is(err, changelog.ErrOpenTransaction) || errors.Is(err, ownership.ErrThrottled)
		if !waits || ctx.Err() != nil {
			return err
		}
		err = fmt.Errorf("restoring the state: %w", err)
		p.loop.Report(ownership.TroubleEvent{Kind: ownership.TroubleWaiting, Resource: p.name(), Attempt: try, Waited: time.Since(progress.began), Err: err})
	}
}

// commitBarrier writes the record that marks how far a restore must read the changelog. It commits the current offset again with it,
// because only writes with an offset can share a transaction with other partitions.
func (p *Partition) commitBarrier(ctx context.Context, barrier *kgo.Record) error {
	origin := changelog.Origin{Cluster: p.stream.Topic().Cluster}
	if former := p.loop.LastState(0).Changelog; former == "" || former == p.w.cfg.StateTopic { // Otherwise Group or StateTopic may be wrong.
		origin.Group = p.w.cfg.Group
	}
	origin.Set(barrier)
	p.mu.Lock()
	at := p.newCommit(p.committed.Position())
	p.mu.Unlock()
	_, err := p.txnWriter().Commit(ctx, nil, &at, barrier)
	return err
}

// restoreInterval is the time between the events of a restore.
const restoreInterval = 5 * time.Second

// restoreProgress informs the status and the hooks.
type restoreProgress struct {
	p               *Partition
	began, reported time.Time
	end             int64 // 0 if nothing had to be read.
}

func (r *restoreProgress) advance(next, end int64) {
	next = min(next, end)
	r.end = end
	r.p.loop.Restoring(next, end)
	if time.Since(r.reported) >= restoreInterval {
		r.report(next, false)
	}
}

func (r *restoreProgress) report(offset int64, done bool) {
	r.reported = time.Now()
	content := r.p.store.Content()
	event := ownership.RestoreEvent{
		Group:    r.p.w.cfg.Group,
		Resource: r.p.name(),
		Offset:   offset,
		End:      r.end,
		Keys:     content.Keys,
		Bytes:    content.Bytes,
		Elapsed:  time.Since(r.began),
		Done:     done,
	}
	notify(r.p.w, func(h ownership.HookRestore) { h.OnRestore(event) })
}
