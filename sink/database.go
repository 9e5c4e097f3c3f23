package sink

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
	"github.com/tenure-go/tenure/internal/sinks/sinkrun"
	"github.com/tenure-go/tenure/kafka"
)

// TakeOver implements [sinkrun.Database], as do the other exported methods of runner.
func (s *runner) TakeOver(ctx context.Context, p *kafka.Partition) (sinkrun.Store, error) {
	offsets, write, err := s.layout.takeOver(ctx, p)
	return partitionStore{p: p, offsets: offsets, write: write}, err
}

func (s *runner) Read(ctx context.Context, topic string, partition int32) (*sinkpos.Position, error) {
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

func (s *runner) List(ctx context.Context, isWanted func(name string) bool) (map[string]sinkpos.Position, error) {
	if !s.cfg.hasJournal() { // All groups share the positions in a table.
		return nil, nil
	}
	admin, err := cassandra.NewJournalAdmin(ctx, s.cfg.Session, s.cfg.Journal)
	if err != nil {
		return nil, err
	}
	names, err := admin.Names(ctx)
	if err != nil {
		return nil, err
	}
	positions := map[string]sinkpos.Position{}
	for _, name := range names {
		if !isWanted(name) {
			continue
		}
		status, err := admin.Status(ctx, name)
		if err != nil {
			return nil, err
		}
		cells, _ := parseCheckpoint(status.Checkpoint) // A journal need not belong to a sink.
		if stored, err := cells.decode(); err == nil {
			stored.Unapplied = status.Pending
			positions[name] = stored
		}
	}
	return positions, nil
}

// Accept returns the change as an error, unless Config.Accept accepts it.
func (s *runner) Accept(c sinkpos.Change) error {
	change := Change{Kind: changeKinds[c.Kind], Topic: c.Is.Topic, Partition: c.Is.Partition, Was: c.Was.String(), Is: c.Is.String(), Stored: c.Stored, Next: c.Next}
	if s.cfg.Accept == nil || !s.cfg.Accept(change) {
		return &change
	}
	return nil
}

func (s *runner) Describe(err error) string { return describe(err) }

// storedCount is sinkpos.Tracker.StoredCount.
func (s *runner) storedCount(ctx context.Context, topic string) (int, error) {
	cells, err := s.layout.read(ctx, topic, 0)
	if zero, invalid := sinkpos.ParseText(orZero(cells.source), 0); invalid == nil && zero.Topic == topic {
		return zero.Partitions, err
	}
	return 0, err
}

// partitionStore is the [sinkrun.Store] of one Kafka partition.
type partitionStore struct {
	p       *kafka.Partition
	offsets store
	write   writeFunc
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
