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
	"github.com/tenure-go/tenure/internal/sinkpos"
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
	reader, err := s.openReader(ctx, p, offsets)
	if err != nil {
		return err
	}
	writing, stop := s.drainContext(ctx, p.Tenure())
	defer stop()
	defer commitGroupOffsets(writing, p, &progress)()
	for {
		progress.Store(*offsets.position().next)
		records, err := reader.Next(ctx)
		if err != nil {
			return err
		}
		end := reader.Position()
		if len(records) == 0 {
			err = savePosition(writing, offsets, end)
		} else {
			end.Rejected = 0
			err = write(writing, records, encodePosition(end))
		}
		if err != nil {
			return err
		}
	}
}

// savePosition stores a position that has passed no record, so a series of rejections continues.
func savePosition(ctx context.Context, offsets store, to sinkpos.Position) error {
	to.Rejected = offsets.position().rejected()
	return offsets.commit(ctx, encodePosition(to))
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

// openReader starts reading at the stored position, unless a change blocks the partition.
func (s *runner) openReader(ctx context.Context, p *kafka.Partition, offsets store) (*sinkpos.Reader, error) {
	save := func(ctx context.Context, to sinkpos.Position) error { return savePosition(ctx, offsets, to) }
	cells := offsets.position()
	if cells.next == nil {
		return s.positions.Open(ctx, p, nil, save)
	}
	if strings.HasPrefix(orZero(cells.source), sealPrefix) {
		return nil, errors.New("the partition has moved to the journal; set Config.Journal in this process too")
	}
	stored, err := cells.decode()
	if err != nil {
		return nil, fmt.Errorf("%v: %w", offsets, err)
	}
	if stored.Topic != p.Topic() || stored.Partition != p.ID() {
		return nil, fmt.Errorf("%v belongs to %q, not to %s/%d; make Config.Partition return a distinct key for each Kafka partition", offsets, stored.Source, p.Topic(), p.ID())
	}
	return s.positions.Open(ctx, p, &stored, save)
}

// storedCount is sinkpos.Tracker.StoredCount.
func (s *runner) storedCount(ctx context.Context, topic string) (int, error) {
	text, err := s.layout.storedSource(ctx, topic, 0)
	if zero, invalid := sinkpos.ParseText(text, 0); invalid == nil && zero.Topic == topic {
		return zero.Partitions, err
	}
	return 0, err
}
