package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/partition"
	"github.com/tenure-go/tenure/internal/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/changelog"
	"github.com/tenure-go/tenure/kafka/internal/state"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// stateBlock is a state that does not belong to the partition's offsets. Only an operator can decide to use it.
type stateBlock struct {
	kind string // Of a sinkctl.Change.
	err  error
}

// restore reads the state, and compares it with the offsets that Begin has read.
func (p *Partition) restore(ctx context.Context) (*stateBlock, error) {
	summaries := p.summaries()
	expected, agreed := state.Expected(summaries)
	if expected.Version > state.Version {
		err := ownership.Invalid("the format of the state", expected.Version, fmt.Sprint("must be ", state.Version), "run the later release of Tenure that wrote it")
		return nil, partition.Blocked("a later release has written the state", err)
	}
	err := p.readChangelog(ctx, expected.Content)
	if err != nil {
		return nil, fmt.Errorf("restoring the state: %w", markBlock(err))
	}
	restored := p.summarize(p.store.Content())
	if restored.Partitions, err = p.formerPartitions(ctx, expected); err != nil {
		return nil, err
	}
	matches := agreed && restored.Content == expected.Content
	if matches && slices.ContainsFunc(summaries, func(s state.Summary) bool { return s != restored }) { // The first start with these topics.
		if _, err := p.commitInputs(ctx, alignedCommit{positions: p.committedPositions(), summary: restored}); err != nil {
			return nil, err
		}
	}
	switch {
	case restored.Partitions != p.layout.partitions:
		cause := fmt.Sprintf("the topics had %d partitions and now have %d, so keys have moved away from their state", restored.Partitions, p.layout.partitions)
		return p.block(sinkctl.Repartitioned, cause), nil
	case matches:
		return nil, nil
	case !agreed || expected.Version == 0:
		changed := p.inputs[max(0, slices.Index(summaries, state.Summary{}))]
		cause := fmt.Sprintf("the changelog has %d keys, but the offset of %s is new, has expired, or was committed by another program", restored.Keys, changed.name())
		return p.block(sinkctl.StateMismatch, cause), nil
	}
	cause := fmt.Sprintf("the changelog has %v instead of %v, so it was replaced, has lost records or has another writer", restored.Content, expected.Content)
	return p.block(sinkctl.StateMismatch, cause), nil
}

func (p *Partition) block(kind, cause string) *stateBlock {
	accept := sinkctl.Command("accept", p.w.cfg.Group, p.name())
	return &stateBlock{kind, fmt.Errorf("the state of %s in topic %s does not match its offsets: %s; see \"Blocked state\" in docs/state-reference.md, "+
		"or continue with that state at offset %d: %s", p.name(), p.w.cfg.StateTopic, cause, p.Start(), accept)}
}

// markBlock keeps a full state on its member, because a move could fill the next one.
func markBlock(err error) error {
	if errors.Is(err, ErrStateFull) {
		return partition.Blocked(ErrStateFull.Error(), err)
	}
	return err
}

// summaries returns that of each input's committed offset.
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
	return state.Summary{Version: state.Version, Content: content, Partitions: p.layout.partitions, Topics: len(p.inputs)}
}

// formerPartitions returns the partition count for which the state was built. An added partition has no summary, although its keys
// have state in other partitions. So it uses that of partition 0.
func (p *Partition) formerPartitions(ctx context.Context, own state.Summary) (int, error) {
	count := own.Partitions
	for _, in := range p.inputs {
		if count > 0 {
			break
		}
		note, err := p.w.fetcher.LastNote(ctx, txnclient.TopicPartition{Topic: in.key.Topic})
		if err != nil {
			return 0, err
		}
		count = note.State.Partitions
	}
	return cmp.Or(count, p.layout.partitions), nil
}

// readChangelog reports the waits that any other owner would have too, and continues.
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

// commitBarrier repeats the committed offset, because that lets the barriers of many partitions share a transaction.
func (p *Partition) commitBarrier(ctx context.Context, barrier *kgo.Record) error {
	p.mu.Lock()
	at := p.newCommit(p.committed.Position())
	p.mu.Unlock()
	_, err := p.Writer().txn.Commit(ctx, nil, &at, barrier)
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
