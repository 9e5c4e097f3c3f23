package sink

import (
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/background"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/sinks/sinkrun"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// runner is one call of Run, and the [sinkrun.Database] for Cassandra.
//
// This file opens the layout, and then leaves the partitions to package sinkrun, whose comment lists the steps of their start.
// That package calls back through database.go only. A record goes from there to apply.go, which calls the user's function, and then to
// the commit of its store, in journal.go or table.go. In the keyed layout, keyed.go first groups the records by key.
type runner struct {
	cfg      Config
	load     Load
	stateful bool
	layout   layout
	sink     *sinkrun.Sink
}

func run(ctx context.Context, cfg Config, load Load, stateful bool, invalid error) error {
	var scans background.Group
	defer scans.Close(ctxutil.Cancelled)
	s, err := open(ctx, cfg, &scans)
	if err := errors.Join(invalid, err); err != nil {
		return err
	}
	s.stateful = stateful
	s.load = load
	return s.sink.Run(ctx)
}

// open checks the configuration, the tables and the topics. It makes scans the owner of the journal's scans, because the session outlives the sink.
func open(ctx context.Context, cfg Config, scans *background.Group) (s *runner, err error) {
	if ctx == nil {
		return nil, ctxutil.ErrNil
	}
	s = &runner{cfg: cfg.withDefaults()}
	cfg.Kafka = s.cfg.Kafka
	s.sink = &sinkrun.Sink{
		Kafka:            cfg.Kafka,
		Client:           cfg.Client,
		MaxBatch:         cfg.maxBatch(),
		MaxBufferedBytes: cfg.MaxBufferedBytes,
		Limit:            blame.Limit{Enabled: cfg.Reject != nil, Max: cfg.MaxConsecutiveRejections},
		Keyed:            cfg.hasTable() && cfg.Key != nil,
		Database:         s,
		HasAccept:        cfg.Accept != nil,
		StoredCount:      s.storedCount,
	}
	kafkaErr := make(chan error, 1)
	go func() { kafkaErr <- access.Of(new(kafka.Worker)).CheckSink(ctx, cfg.Kafka, cfg.Client...) }() // The round trips to both clusters overlap.
	s.layout, err = s.openLayout(ctx, scans)
	return s, errors.Join(cfg.validate(), s.sink.Validate(), err, <-kafkaErr)
}

func (s *runner) openLayout(ctx context.Context, scans *background.Group) (layout, error) {
	if !s.cfg.hasJournal() {
		return s.openTableLayout(ctx)
	}
	journal, err := access.Of(new(cassandra.Journal)).New(ctx, s.cfg.Session, s.cfg.Journal, scans)
	if !s.cfg.hasTable() {
		return journalLayout{s, journal}, err
	}
	from, tableErr := s.openTableLayout(ctx)
	return migration{journalLayout{s, journal}, from}, errors.Join(err, tableErr)
}

func (s *runner) openTableLayout(ctx context.Context) (layout, error) {
	data, err := s.openTable(ctx, s.cfg.Table)
	if s.cfg.Key == nil || refusesSession(err) {
		return colocatedLayout{data}, err
	}
	cfg := s.cfg.Table
	cfg.Table = offsetTable
	offsets, offsetsErr := s.openTable(ctx, cfg)
	if errors.Is(offsetsErr, ownership.ErrInvalid) {
		offsetsErr = fmt.Errorf("%w; run the statement of sink.CreateOffsetTable", offsetsErr)
	}
	return keyedLayout{data, offsets}, errors.Join(err, offsetsErr)
}

// refusesSession reports whether a fence has refused the session itself, which no change of a table would correct.
func refusesSession(err error) bool {
	invalid, ok := errors.AsType[*ownership.InvalidError](err)
	return ok && invalid.Field == "session"
}
