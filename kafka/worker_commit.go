package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Commit commits the position after the record, if the tenure is held or draining. The verdicts are those of
// [Writer.Write]. After Unknown it is safe to repeat the call. The commit names the topic's id, so no worker applies it
// to a recreated topic.
//
// Commit one offset at a time, in order: of two concurrent commits the lower may win. So may a timed-out request that
// the broker processes late, and records are then delivered again. [Partition.CommitWith] is safe from late requests,
// even without records.
func (p *Partition) Commit(ctx context.Context, through *kgo.Record) (fence.Verdict, error) {
	at, err := p.markAfter(through)
	if err != nil {
		return p.reportCommit(fence.NotApplied, err)
	}
	return p.reportCommit(p.commitPlain(ctx, at))
}

// CommitOffset is [Partition.Commit] for work that stores its own offset and keeps the group's offset current for lag
// monitoring. next is a Batch.Next, or the offset given to [Partition.StartAt].
func (p *Partition) CommitOffset(ctx context.Context, next int64) (fence.Verdict, error) {
	at, err := p.markAt(next)
	if err != nil {
		return p.reportCommit(fence.NotApplied, err)
	}
	return p.reportCommit(p.commitPlain(ctx, at))
}

// CommitWith produces records and commits the position after through in one transaction, so read_committed consumers see
// the output exactly once. The records are optional. It requires WorkerConfig.Transactions. The verdicts are those of
// [Writer.Write]; resolve Unknown with the Settle method of [Partition.Writer].
func (p *Partition) CommitWith(ctx context.Context, through *kgo.Record, records ...*kgo.Record) (fence.Verdict, error) {
	w := p.Writer()
	if w == nil {
		return fence.NotApplied, ownership.Invalid("WorkerConfig.Transactions", "nil", "must be set for writes into Kafka", "set it to &FenceConfig{}")
	}
	at, err := p.markAfter(through)
	if err != nil {
		return fence.NotApplied, err
	}
	v, err := w.write(ctx, records, &at)
	if v == fence.Accepted {
		p.setCommitted(at)
	}
	return w.tell(v, err)
}

// markAfter validates through and returns the offset to commit for it.
func (p *Partition) markAfter(through *kgo.Record) (offsetMark, error) {
	const remedy = "pass the last processed record"
	if through == nil {
		return offsetMark{}, ownership.Invalid("through", "nil", "must be a record", remedy)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case through.Topic != p.Topic() || through.Partition != p.ID() || through.Offset > p.buffer.delivered:
		return offsetMark{}, ownership.Invalid("through", fmt.Sprintf("offset %d of %s", through.Offset, slotName(through.Topic, through.Partition)),
			fmt.Sprintf("must be a record that Next returned, from %s up to offset %d", p.g.slot.name, p.buffer.delivered), remedy)
	case through.Offset == p.buffer.delivered:
		return p.markLocked(p.buffer.position)
	}
	return p.markLocked(positionAfter(through))
}

func (p *Partition) markAt(next int64) (offsetMark, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at := p.buffer.position
	if next < 0 || next > at.Offset {
		return offsetMark{}, ownership.Invalid("next", next, fmt.Sprintf("must be from 0 to the partition's position, %d", at.Offset), "pass Batch.Next")
	}
	if next < at.Offset {
		at = kgo.EpochOffset{Epoch: -1, Offset: next}
	}
	return p.markLocked(at)
}

func (p *Partition) markLocked(at kgo.EpochOffset) (offsetMark, error) {
	if errors.Is(p.fetchErr, errNewTopic) {
		return offsetMark{}, p.fetchErr
	}
	return offsetMark{p.key(), at.Offset, at.Epoch, p.topic.offsetMetadata()}, nil
}

// commitMarkers commits the position if only markers and aborted records separate it from the committed offset.
func (p *Partition) commitMarkers(ctx context.Context) error {
	p.mu.Lock()
	if p.committed < p.buffer.skipFrom || p.committed >= p.buffer.position.Offset {
		p.mu.Unlock()
		return nil
	}
	at, err := p.markLocked(p.buffer.position)
	p.mu.Unlock()
	if err != nil {
		return err
	}
	return p.autoCommit(ctx, at)
}

// autoCommit commits an offset that the worker chose itself. It uses a transaction where it can, because a late plain
// commit could rewind the offset of a later transaction.
func (p *Partition) autoCommit(ctx context.Context, at offsetMark) (err error) {
	ctx, cancel := context.WithTimeout(ctx, p.w.fence.timeout)
	defer cancel()
	if w := p.Writer(); w == nil {
		_, err = p.commitPlain(ctx, at)
	} else if _, err = w.write(ctx, nil, &at); err == nil {
		p.setCommitted(at)
	}
	return err
}

// commitPlain commits an offset without a transaction, and retries transient errors.
func (p *Partition) commitPlain(ctx context.Context, at offsetMark) (fence.Verdict, error) {
	if ctx == nil {
		return fence.NotApplied, errNilContext
	}
	if ctx.Err() != nil {
		return fence.NotApplied, context.Cause(ctx)
	}
	var unresolved error // from an attempt that may have been applied
	fail := func(err error) (fence.Verdict, error) {
		if unresolved != nil {
			return fence.Unknown, unknownOutcome(unresolved, err)
		}
		return fence.NotApplied, err
	}
	t := p.Tenure()
	for backoff := workerBackoff(); ; {
		meta, ok := p.g.meta()
		if err := t.CanCommit(); err != nil {
			return fail(err)
		} else if !ok {
			return fail(errNoMember)
		}
		err := p.w.fence.commitPlain(ctx, meta, at)
		switch class := meaningOfError(err); {
		case err == nil:
			p.setCommitted(at)
			return fence.Accepted, nil
		case errors.Is(err, errNoMember):
			return fail(err)
		case errors.Is(err, kerr.UnknownTopicOrPartition):
			return fail(fmt.Errorf("%w: %w", errNewTopic, err)) // a retry could reach a recreated topic
		case class == transient:
			// Other retriable errors can arrive after the offset was appended, so the outcome is unknown.
			if !errors.Is(err, kerr.CoordinatorLoadInProgress) && !errors.Is(err, kerr.ThrottlingQuotaExceeded) {
				unresolved = err
			}
		case class == outOfGroup, class == regrouped:
			if class == outOfGroup {
				p.g.again(err)
			}
			if renewed(ctx, p.g, meta) {
				continue
			}
			if stale := staleError("the group's offset of "+p.g.slot.name, t, class, err); stale != nil && unresolved == nil {
				return fence.Stale, stale
			}
			return fail(errors.Join(t.CanCommit(), err))
		case unforeseen(err):
			return fence.Unknown, unknownOutcome(unresolved, err)
		default:
			return fail(err)
		}
		if cancelled := backoff.Wait(ctx); cancelled != nil {
			return fail(fmt.Errorf("%w: %w", cancelled, err))
		}
	}
}

func workerBackoff() retry.Backoff { return retry.Backoff{Min: 5 * time.Millisecond, Max: time.Second} }

func (p *Partition) reportCommit(v fence.Verdict, err error) (fence.Verdict, error) {
	if err != nil {
		err = fmt.Errorf("committing an offset of %s: %w", p.g.slot.name, err)
	}
	p.w.fence.report(fence.StampOf(p.Tenure()), v, err)
	return v, err
}

func (p *Partition) setCommitted(at offsetMark) {
	p.mu.Lock()
	p.committed = at.offset
	p.mu.Unlock()
	p.Tenure().Progress()
	wake(p.changed) // Next may now be able to commit past markers
}

// hasAdvanced reports whether this call of Work has moved the committed offset.
func (p *Partition) hasAdvanced() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.committed != p.start
}

// commitPlain sends one OffsetCommit with the captured member id and generation.
func (f *Fence) commitPlain(ctx context.Context, meta groupMeta, at offsetMark) error {
	if meta.member == "" || meta.generation < 0 {
		return errNoMember
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation = f.group, meta.member, meta.generation
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic = at.topic
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Partition, p.Offset, p.LeaderEpoch, p.Metadata = at.partition, at.offset, at.epoch, &at.metadata
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	resp, err := req.RequestWith(ctx, f.cl)
	if err == nil {
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return errors.New("OffsetCommit: the response names no partition")
		}
		err = checkCode("OffsetCommit", resp.Topics[0].Partitions[0].ErrorCode)
	}
	return opError("OffsetCommit", err)
}
