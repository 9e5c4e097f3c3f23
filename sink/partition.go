package sink

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
	"github.com/tenure-go/tenure/internal/sinks/sinkrun"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// partitionStore is the [sinkrun.Store] of one Kafka partition.
type partitionStore struct {
	p       *kafka.Partition
	offsets store
	write   writeFunc
}

func (s *runner) takeOver(ctx context.Context, p *kafka.Partition) (sinkrun.Store, error) {
	offsets, write, err := s.layout.takeOver(ctx, p)
	return partitionStore{p: p, offsets: offsets, write: write}, err
}

func (s partitionStore) Position() (*sinkpos.Position, error) {
	cells := s.offsets.position()
	if cells.next == nil {
		return nil, nil
	}
	if cells.isSealed() {
		return nil, errors.New("the partition has moved to the journal; set Config.Journal in this process too")
	}
	stored, err := cells.decode()
	if err != nil {
		return nil, fmt.Errorf("%v: %w", s.offsets, err)
	}
	if stored.Topic != s.p.Topic() || stored.Partition != s.p.ID() {
		return nil, fmt.Errorf("%v belongs to %q, not to %s/%d; make Config.Partition return a distinct key for each Kafka partition", s.offsets, stored.Source, s.p.Topic(), s.p.ID())
	}
	return &stored, nil
}

func (s partitionStore) WasUnfenced() bool { return s.offsets.wasUnfenced() }

func (s partitionStore) Save(ctx context.Context, to sinkpos.Position) error {
	return s.offsets.commit(ctx, encodePosition(to))
}

func (s partitionStore) Write(ctx context.Context, records []*kgo.Record, end sinkpos.Position) error {
	if err := s.write(ctx, records, encodePosition(end)); err != errBatchTime {
		return err
	}
	return nil
}

// settle makes a last attempt to resolve a write after ctx has ended, so that the hooks learn its outcome.
func (s *runner) settle(ctx context.Context, t *ownership.Tenure, settle func(context.Context, error) (fence.Verdict, error), unknown error) (fence.Verdict, error) {
	timing := s.cfg.Kafka.Timing.WithDefaults()
	limit := timing.Drain / 2
	if t.State() == ownership.Released { // the write has already used the rest of the drain
		limit = min(partition.DrainReserve(timing), time.Until(t.Deadline())) / 2
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	return settle(ctx, unknown)
}

// storedCount is sinkpos.Tracker.StoredCount.
func (s *runner) storedCount(ctx context.Context, topic string) (int, error) {
	cells, err := s.layout.read(ctx, topic, 0)
	if zero, invalid := sinkpos.ParseText(orZero(cells.source), 0); invalid == nil && zero.Topic == topic {
		return zero.Partitions, err
	}
	return 0, err
}

// readPosition is sinkrun.Sink.Read.
func (s *runner) readPosition(ctx context.Context, topic string, partition int32) (*sinkpos.Position, error) {
	cells, err := s.layout.read(ctx, topic, partition)
	if err != nil || cells.next == nil {
		return nil, err
	}
	if cells.isSealed() {
		return nil, errSealed
	}
	stored, err := cells.decode()
	return &stored, err
}
