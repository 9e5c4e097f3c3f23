package sink

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// consume writes one Kafka partition while it is owned. After an error the worker calls it again, and it restarts from the
// stored position.
func (s *runner) consume(ctx context.Context, p *kafka.Partition) error {
	var progress atomic.Int64 // the stored offset, for monitoring
	progress.Store(p.Start())
	defer s.watchLag(ctx, p, &progress)()
	offsets, write, err := s.layout.takeOver(ctx, p)
	if err != nil {
		return err
	}
	src, err := s.reconcile(ctx, p, offsets)
	if err != nil {
		return err
	}
	if err := s.seek(ctx, p, offsets.position()); err != nil {
		return err
	}
	writing, stop := s.drainContext(ctx, p.Tenure())
	defer stop()
	defer commitGroupOffsets(writing, p, &progress)()
	for {
		progress.Store(*offsets.position().next)
		batch, err := p.Poll(ctx)
		switch {
		case err != nil:
			return err
		case batch.Gap:
			resumed := batch.Next
			if len(batch.Records) > 0 {
				resumed = batch.Records[0].Offset
			}
			if stored := offsets.position(); resumed < *stored.next {
				s.rewinds.Store(stored.String(), resumed)
			}
			return fmt.Errorf("the log does not continue at %v; restarting to find out why", offsets.position())
		case batch.Partitions > src.partitions:
			return fmt.Errorf("the topic has grown from %d to %d partitions; restarting to ask Config.Accept", src.partitions, batch.Partitions)
		case len(batch.Records) == 0:
			// Store the position past markers and aborted records, or their expiry would look like data loss.
			err = offsets.commit(writing, at(src.String(), batch.Next))
		default:
			err = write(writing, batch.Records, at(src.String(), batch.Next))
		}
		if err != nil {
			return err
		}
	}
}

// seek starts fetching at the stored position. If the brokers do not know the leader epoch of the group's offset, as after
// mirroring, the fetch restarts at the start of the log and the worker reports that. Seeking away first drops the epoch.
func (s *runner) seek(ctx context.Context, p *kafka.Partition, to position) error {
	if _, rewound := s.rewinds.Load(to.String()); rewound {
		if err := p.StartAt(ctx, 0); err != nil {
			return err
		}
	}
	return p.StartAt(ctx, *to.next)
}

// drainContext returns the context for writes. In an orderly stop it outlives ctx by half of the remaining time, so that
// the batch in flight can commit and an outage cannot use up the whole drain. It ends at once on Suspect and Lost.
func (s *runner) drainContext(ctx context.Context, t *ownership.Tenure) (_ context.Context, stop func()) {
	writing, cancel := context.WithCancelCause(t.CommitContext())
	var timer sync.WaitGroup
	timer.Go(func() {
		select {
		case <-writing.Done():
		case <-ctx.Done():
			_ = retry.Sleep(writing, min(s.drain(), time.Until(t.Deadline()))/2)
			cancel(context.Cause(ctx))
		}
	})
	return writing, func() { cancel(nil); timer.Wait() }
}

// settle makes a last attempt to resolve a write after ctx has ended, so that the hooks learn its outcome.
func (s *runner) settle(ctx context.Context, t *ownership.Tenure, settle func(context.Context, error) (fence.Verdict, error), unknown error) (fence.Verdict, error) {
	limit := s.drain() / 2
	if t.State() == ownership.Released { // the write has already used half of the drain
		limit = min(limit, time.Until(t.Deadline())) / 2
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	return settle(ctx, unknown)
}

func (s *runner) drain() time.Duration { return s.cfg.Kafka.Timing.WithDefaults().Drain }

// reconcile compares the stored position with the log, asks Accept about each change, and stores the result. A partition
// without a position starts at the group's offset, or else at the start of the log.
func (s *runner) reconcile(ctx context.Context, p *kafka.Partition, offsets store) (source, error) {
	log, err := p.Log(ctx)
	if err != nil {
		return source{}, err
	}
	if log.TopicID != p.TopicID() {
		return source{}, errors.New("the topic was recreated during the takeover; restarting")
	}
	s.partitionCounts.LoadOrStore(p.Topic(), log.Partitions)
	current, stored := sourceOf(p.Topic(), p.ID(), log), offsets.position()
	was, next := current, p.Start()
	if stored.next != nil {
		if strings.HasPrefix(orZero(stored.source), sealPrefix) {
			return source{}, errors.New("the partition has moved to the journal; set Config.Journal in this process too")
		}
		var ok bool
		if was, ok = parseSource(orZero(stored.source)); !ok || !was.samePartition(current) {
			return source{}, fmt.Errorf("%v belongs to %q, not to %s/%d; make Config.Partition return a distinct key for each Kafka partition", offsets, orZero(stored.source), p.Topic(), p.ID())
		}
		next = *stored.next
		// A truncated log that has grown past the stored offset looks intact. Only the fetch has seen where it diverged.
		if diverged, ok := s.rewinds.Load(stored.String()); ok && diverged.(int64) > log.Start {
			log.End = min(log.End, diverged.(int64))
		}
	} else {
		if next < 0 {
			next = log.Start
		}
		if was.partitions, err = s.partitionsBefore(ctx, current); err != nil {
			return source{}, err
		}
	}
	for {
		c, accepted := detectChange(current, was, next, log)
		if c == nil {
			break
		}
		if s.cfg.Accept == nil || !s.cfg.Accept(*c) {
			return source{}, c
		}
		was, next = accepted, c.Next
	}
	current.truncations = was.truncations
	if to := at(current.String(), next); !stored.equal(to) {
		err = offsets.commit(ctx, to)
	}
	return current, err
}

// partitionsBefore returns the partition count that the sink knew before it met a partition without a position. That tells
// an added partition from the sink's first start. Partition 0 always exists, so its position remembers the count.
func (s *runner) partitionsBefore(ctx context.Context, current source) (int, error) {
	if first, _ := s.partitionCounts.Load(current.topic); first.(int) < current.partitions {
		return first.(int), nil
	}
	text, err := s.layout.storedSource(ctx, current.topic, 0)
	if zero, ok := parseSource(text); ok && zero.topic == current.topic {
		return zero.partitions, err
	}
	return current.partitions, err
}
