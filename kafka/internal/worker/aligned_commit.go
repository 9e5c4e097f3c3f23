package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/state"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// With state or joins (Config.Aligned), one transaction contains the output, the changes of the state and the offsets of all inputs. The
// metadata of each offset has a summary of the state after that transaction, so a partition has only one commit in flight.

var errWorkEnded = errors.New("this call of Work has ended")

// lockCommits waits for the partition's commit in flight. It fails if this attempt must not commit again.
func (p *Partition) lockCommits(ctx context.Context) error {
	if ctx == nil {
		return ctxutil.ErrNil
	}
	if err := p.commitTurn.Lock(ctx); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failed != nil {
		p.commitTurn.Unlock()
	}
	return p.failed
}

// setFailed makes Next and the commits return err. nil lets them continue.
func (p *Partition) setFailed(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failed = err
	p.stream.Changed().Notify()
}

// endCommits makes the commits of goroutines that have outlived their call of Work fail. It waits for a commit in flight, which ends with
// the tenure at the latest.
func (p *Partition) endCommits() {
	p.setFailed(errWorkEnded)
	_ = p.commitTurn.Lock(context.Background())
	p.commitTurn.Unlock()
}

// commitWork is CommitWith for state or joins.
func (p *Partition) commitWork(ctx context.Context, through *kgo.Record, records []*kgo.Record) (fence.Verdict, error) {
	if err := p.lockCommits(ctx); err != nil {
		return fence.NotApplied, err
	}
	defer p.commitTurn.Unlock()
	if p.workState == nil {
		return p.commitAligned(ctx, through, records, nil)
	}
	verdict := fence.NotApplied
	writes := p.workState.Publish()
	err := p.workState.Misuse()
	if err == nil {
		verdict, err = p.commitAligned(ctx, through, records, writes)
	}
	p.store.DropUncommitted()
	if err != nil {
		p.setFailed(earlierCommitError(err))
	}
	return verdict, err
}

// earlierCommitError returns the error that Next and later commits get after a commit has failed. It does not match ErrUnknown, because
// those later commits have the verdict NotApplied.
func earlierCommitError(cause error) error {
	if errors.Is(cause, ownership.ErrUnknown) {
		cause = errors.New(cause.Error())
	}
	return fmt.Errorf("a commit has failed, so Work must return to get the committed state: %w", cause)
}

// commitAligned commits the records up to through. No other commit of the partition may be in flight.
func (p *Partition) commitAligned(ctx context.Context, through *kgo.Record, records []*kgo.Record, writes []state.Write) (fence.Verdict, error) {
	p.commits.Add(1)
	defer p.commits.Add(-1)
	positions, merged, err := p.positionsAfter(through)
	p.mu.Lock()
	taken := p.taken // Added partitions move keys. Only topic metadata that is newer than the records shows whether that has happened.
	p.mu.Unlock()
	if err := errors.Join(err, p.w.checkOutput(records), p.checkLayout(ctx, taken)); err != nil {
		return fence.NotApplied, err
	}
	p.measureOutput(records, state.Bytes(writes))
	transact := func(changes []*kgo.Record, result state.Content) (fence.Verdict, error) {
		began := time.Now()
		verdict, err := p.commitInputs(ctx, alignedCommit{positions: positions, summary: p.summarize(result), output: records, changes: changes})
		if verdict == fence.Accepted && p.join != nil {
			p.join.Committed(merged)
		}
		return p.txnWriter().Report(ctx, verdict, err, time.Since(began))
	}
	if p.store == nil {
		return transact(nil, state.Content{})
	}
	verdict, err := p.store.Commit(writes, transact)
	return verdict, blockIfStateFull(err)
}

func (w *Worker) checkOutput(records []*kgo.Record) error {
	topic := w.cfg.StateTopic
	if topic != "" && slices.ContainsFunc(records, func(r *kgo.Record) bool { return r != nil && r.Topic == topic }) {
		return ownership.Invalid("the topic of an output", topic, "must differ from WorkerConfig.StateTopic", "change the state with State.Put")
	}
	return nil
}

// committedPositions returns the committed position of each input.
func (p *Partition) committedPositions() (positions []kgo.EpochOffset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, in := range p.inputs {
		positions = append(positions, in.committed.Position())
	}
	return positions
}

// positionsAfter returns the position of each input after a delivered record, or the committed ones for nil. merged is for Join.Committed.
func (p *Partition) positionsAfter(through *kgo.Record) (positions []kgo.EpochOffset, merged int, _ error) {
	positions = p.committedPositions()
	if through != nil {
		in := p.inputOf(through)
		after, err := in.positionAfter(in.stream.State().Cursor, through)
		if err != nil {
			return nil, 0, err
		}
		if p.join == nil {
			positions[0] = after
		} else {
			merged = p.join.Advance(positions, in.index, after.Offset)
		}
	}
	for i, in := range p.inputs {
		read := in.stream.State()
		if errors.Is(read.Err, txnclient.ErrTopicRecreated) {
			return nil, 0, read.Err
		}
		positions[i] = read.PastMarkers(positions[i])
	}
	return positions, merged, nil
}

// inputOf returns the input that has delivered r, or else the first. Work may have changed the Topic of a record of the last batch.
func (p *Partition) inputOf(r *kgo.Record) *input {
	found := p.input
	for _, in := range p.inputs {
		if _, delivered := in.stream.State().InLastBatch(r); delivered {
			return in
		}
		if r.Topic == in.key.Topic {
			found = in
		}
	}
	return found
}

// alignedCommit is one transaction of a partition.
type alignedCommit struct {
	positions       []kgo.EpochOffset
	summary         state.Summary
	output, changes []*kgo.Record
	// decided is the input whose note has the decision on an operator's request, or nil. Only then can offsets move backwards.
	decided  *input
	decision fetch.Note
}

func (p *Partition) commitInputs(ctx context.Context, c alignedCommit) (fence.Verdict, error) {
	offsets := make([]txnclient.Commit, len(p.inputs))
	p.mu.Lock()
	for i, in := range p.inputs {
		note := fetch.Note{Count: p.rejections, State: c.summary, Due: p.timers.firing}
		if in == c.decided {
			note.Request = c.decision.Request
			note.Outcome = c.decision.Outcome
		}
		offsets[i] = in.localCommit(c.positions[i], note)
		if c.decided == nil {
			offsets[i].Floor = in.committed
		}
	}
	p.mu.Unlock()
	at := offsets[0]
	at.Joined = offsets[1:]
	verdict, err := p.transact(ctx, c.output, &at, c.changes...)
	if verdict != fence.Accepted {
		return verdict, err
	}
	for i, in := range p.inputs {
		p.mu.Lock()
		in.summary = c.summary
		p.mu.Unlock()
		in.setCommitted(offsets[i])
	}
	return verdict, nil
}
