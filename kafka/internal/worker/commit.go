package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/slotname"
	"github.com/tenure-go/tenure/kafka/internal/txn"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Commit implements kafka.Partition.Commit.
func (p *Partition) Commit(ctx context.Context, through *kgo.Record) (fence.Verdict, error) {
	if p.txnWriter() != nil {
		return p.CommitWith(ctx, through)
	}
	at, err := p.offsetAfter(through)
	if err != nil {
		return p.reportCommit(ctx, fence.NotApplied, err)
	}
	v, err := p.commitPlain(ctx, at)
	return p.reportCommit(ctx, v, err)
}

// CommitOffset implements kafka.Partition.CommitOffset.
func (p *Partition) CommitOffset(ctx context.Context, next int64) (fence.Verdict, error) {
	at, err := p.offsetAt(next)
	if err != nil {
		return p.reportCommit(ctx, fence.NotApplied, err)
	}
	v, err := p.commitPlain(ctx, at)
	return p.reportCommit(ctx, v, err)
}

// CommitWith implements kafka.Partition.CommitWith.
func (p *Partition) CommitWith(ctx context.Context, through *kgo.Record, records ...*kgo.Record) (fence.Verdict, error) {
	w := p.txnWriter()
	if w == nil {
		return fence.NotApplied, ownership.Invalid("WorkerConfig.Transactions", "nil", "must be set for writes into Kafka", "set it to &FenceConfig{}")
	}
	if p.w.cfg.Aligned {
		return p.commitWork(ctx, through, records)
	}
	if through == nil {
		return w.Write(ctx, records...)
	}
	at, err := p.offsetAfter(through)
	if err != nil {
		return fence.NotApplied, err
	}
	p.measureOutput(records, 0)
	p.commits.Add(1)
	defer p.commits.Add(-1)
	began := time.Now()
	v, err := p.transact(ctx, records, &at)
	if v == fence.Accepted {
		p.setCommitted(at)
	}
	return w.Report(ctx, v, err, time.Since(began))
}

// offsetAfter validates through and returns the offset to commit for it.
func (p *Partition) offsetAfter(through *kgo.Record) (txnclient.Commit, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	read := p.stream.State()
	at, err := p.positionAfter(read.Cursor, through)
	if err != nil {
		return txnclient.Commit{}, err
	}
	return p.offsetLocked(read, read.PastMarkers(at))
}

// positionAfter returns the position after a delivered record.
func (in *input) positionAfter(read fetch.Cursor, r *kgo.Record) (none kgo.EpochOffset, _ error) {
	const remedy = "pass the last processed record, unchanged if it is from an earlier batch"
	if r == nil {
		return none, ownership.Invalid("through", "nil", "must be a record", remedy)
	}
	if after, found := read.InLastBatch(r); found {
		return after, nil
	}
	if r.Topic != in.key.Topic || r.Partition != in.key.Partition || r.Offset < 0 || r.Offset > read.Delivered {
		return none, ownership.Invalid("through", fmt.Sprintf("offset %d of %s", r.Offset, slotname.Join(r.Topic, r.Partition)),
			fmt.Sprintf("must be a record that Next returned, from %s up to offset %d", in.name(), read.Delivered), remedy)
	}
	at := fetch.PositionAfter(r)
	// Work may have built the record itself and left its epoch 0. An epoch that is too low would look like a truncated log.
	if at.Epoch == 0 && read.Position.Epoch != 0 {
		at.Epoch = -1
	}
	return at, nil
}

func (p *Partition) offsetAt(next int64) (txnclient.Commit, error) {
	if p.w.cfg.Aligned {
		return txnclient.Commit{}, errOwnOffsets
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	read := p.stream.State()
	at := read.Position
	if next < 0 || next > at.Offset {
		return txnclient.Commit{}, ownership.Invalid("next", next, fmt.Sprintf("must be from 0 to the partition's position, %d", at.Offset), "pass Batch.Next")
	}
	if next < at.Offset {
		at = kgo.EpochOffset{Epoch: -1, Offset: next}
	}
	p.rewind(next)
	return p.offsetLocked(read, at)
}

// offsetLocked returns the commit of a position. The position must come from read, or it could belong to an earlier topic.
func (in *input) offsetLocked(read fetch.State, at kgo.EpochOffset) (txnclient.Commit, error) {
	if errors.Is(read.Err, txnclient.ErrTopicRecreated) {
		return txnclient.Commit{}, read.Err
	}
	commit := in.newCommit(at)
	commit.Floor = in.committed
	return commit, nil
}

// newCommit returns a commit that can lower the offset. The caller holds mu.
func (in *input) newCommit(at kgo.EpochOffset) txnclient.Commit {
	return in.commitWithNote(at, fetch.Note{Count: in.p.rejections, State: in.summary, Due: in.p.timers.firing})
}

// commitWithNote returns the commit of a position with a note in its metadata. If a mirrored offset blocks the partition (see
// hasMirroredState), the metadata keeps naming the other cluster, so that the partition stays blocked after this commit.
func (in *input) commitWithNote(at kgo.EpochOffset, note fetch.Note) txnclient.Commit {
	commit := in.localCommit(at, note)
	if in.hasMirroredState() {
		commit.Metadata = note.AddTo(in.mirrored)
	}
	return commit
}

// localCommit returns a commit whose metadata names this cluster. It therefore unblocks a partition that a mirrored offset has blocked.
func (in *input) localCommit(at kgo.EpochOffset, note fetch.Note) txnclient.Commit {
	metadata := note.AddTo(in.stream.Topic().OffsetMetadata())
	return txnclient.Commit{TopicPartition: in.key, Offset: at.Offset, Epoch: at.Epoch, Metadata: metadata}
}

// rewind lets later commits lower the offset as far as the given one. The caller holds mu.
func (in *input) rewind(offset int64) {
	if offset < in.committed.Offset() {
		in.committed = txnclient.NewFloor(kgo.EpochOffset{Epoch: -1, Offset: offset})
	}
}

// commitMarkers commits the position of each input, if only markers and aborted records separate it from the committed offset.
func (p *Partition) commitMarkers(ctx context.Context) (err error) {
	if err := p.lockCommits(ctx); err != nil {
		return err
	}
	defer p.commitTurn.Unlock()
	for _, in := range p.inputs {
		err = errors.Join(err, in.commitPastMarkers(ctx))
	}
	return err
}

func (in *input) commitPastMarkers(ctx context.Context) error {
	p := in.p
	p.mu.Lock()
	read := in.stream.State()
	if committed := in.committed.Offset(); committed < read.SkipFrom || committed >= read.Position.Offset {
		p.mu.Unlock()
		return nil
	}
	at, err := in.offsetLocked(read, read.Position)
	p.mu.Unlock()
	if err != nil {
		return err
	}
	return in.autoCommit(ctx, at)
}

// autoCommit commits an offset that the worker chose itself. It uses a transaction where it can, because a late plain
// commit could rewind the offset of a later transaction.
func (in *input) autoCommit(ctx context.Context, at txnclient.Commit) (err error) {
	p := in.p
	w := p.txnWriter()
	if w == nil {
		ctx, cancel := context.WithTimeout(ctx, kclient.StepTimeout(p.w.client.Timeout))
		defer cancel()
		_, err = p.commitPlain(ctx, at)
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, p.w.fence.CommitTimeout())
	defer cancel()
	return p.withProgress(func() error {
		_, err := w.Commit(ctx, nil, &at)
		if err == nil {
			in.setCommitted(at)
		}
		return err
	})
}

// commitPlain commits an offset without a transaction. It sends one commit at a time, so that a lower one cannot arrive later.
func (p *Partition) commitPlain(ctx context.Context, at txnclient.Commit) (fence.Verdict, error) {
	if ctx == nil {
		return fence.NotApplied, ctxutil.ErrNil
	}
	if ctx.Err() != nil {
		return fence.NotApplied, context.Cause(ctx)
	}
	if err := p.plainCommit.Lock(ctx); err != nil {
		return fence.NotApplied, err
	}
	defer p.plainCommit.Unlock()
	if p.unknownCommit.Floor == at.Floor && at.Floor != nil && p.unknownCommit.Offset > at.Offset {
		at = p.unknownCommit
	}
	v, err := p.sendCommit(ctx, at.Raised())
	if v == fence.Unknown {
		p.unknownCommit = at
	}
	return v, err
}

// sendCommit sends an offset commit without a transaction, retries transient errors, and returns the verdict.
func (p *Partition) sendCommit(ctx context.Context, at txnclient.Commit) (fence.Verdict, error) {
	var unresolved error // from an attempt that may have been applied
	fail := func(err error) (fence.Verdict, error) {
		if unresolved != nil {
			return fence.Unknown, fmt.Errorf("%w: %w: %w", ownership.ErrUnknown, err, unresolved)
		}
		return fence.NotApplied, err
	}
	t := p.Tenure()
	for backoff := txnclient.Backoff(); ; {
		meta, ok := p.g.GroupMeta()
		if err := t.CanCommit(); err != nil {
			return fail(err)
		} else if !ok {
			return fail(txnclient.ErrNoMember)
		}
		err := p.w.client.CommitOffset(ctx, meta, at)
		switch class := txnclient.Classify(err); {
		case err == nil:
			p.setCommitted(at)
			return fence.Accepted, nil
		case errors.Is(err, txnclient.ErrNoMember):
			return fail(err)
		case errors.Is(err, kerr.UnknownTopicOrPartition):
			return fail(fmt.Errorf("%w: %w", txnclient.ErrTopicRecreated, err)) // a retry could reach a recreated topic
		case class == txnclient.Transient:
			// Other retriable errors can arrive after the offset was appended, so the outcome is unknown.
			if !errors.Is(err, kerr.CoordinatorLoadInProgress) && !errors.Is(err, kerr.ThrottlingQuotaExceeded) {
				unresolved = err
			}
		case class == txnclient.Evicted, class == txnclient.StaleGeneration:
			if class == txnclient.Evicted {
				p.g.Revalidate(err)
			}
			if txn.AwaitNewGeneration(ctx, p.g, meta) {
				continue
			}
			if stale := txn.StaleError("the group's offset of "+p.g.Slot(), t, class, err); stale != nil && unresolved == nil {
				return fence.Stale, stale
			}
			return fail(errors.Join(t.CanCommit(), err))
		case txnclient.Unexpected(err):
			return fence.Unknown, fmt.Errorf("%w: %w", ownership.ErrUnknown, err)
		default:
			return fail(err)
		}
		if cancelled := backoff.Wait(ctx); cancelled != nil {
			return fail(fmt.Errorf("%w: %w", cancelled, err))
		}
	}
}

func (p *Partition) reportCommit(ctx context.Context, v fence.Verdict, err error) (fence.Verdict, error) {
	if err != nil {
		err = fmt.Errorf("committing an offset of %s: %w", p.g.Slot(), err)
	}
	txn.ReportVerdict(ctx, p.w.base.Config().Hooks, p.Tenure(), v, err, 0)
	return v, err
}

func (in *input) setCommitted(at txnclient.Commit) {
	at.RaiseFloor()
	in.noteCommit(at)
	in.p.Tenure().Progress()
	in.stream.Changed().Notify() // Next may now be able to commit past markers
}
