package simulation

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
	"github.com/tenure-go/tenure/internal/sinks/sinkrun"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// A sinkRow is what a sink's database has for one partition. The database has no faults.
type sinkRow struct {
	token    ownership.Token
	position *sinkpos.Position
}

// runSink runs the part that the Cassandra and SQL sinks have in common.
func (s streamWorker) runSink(ctx context.Context) error {
	cfg := s.config().Config
	if err := kafka.CreateClaimsTopic(ctx, cfg, s.member.clientOptions()...); err != nil {
		return err
	}
	sink := sinkrun.Sink{Kafka: cfg, Client: s.clientOptions(), Database: sinkDatabase{s}}
	return sink.Run(ctx)
}

// sinkDatabase has one row for each partition, which all groups share.
type sinkDatabase struct{ streamWorker }

func (sinkDatabase) List(context.Context, func(string) bool) (map[string]sinkpos.Position, error) {
	return nil, nil
}

func (sinkDatabase) Accept(sinkpos.Change) error { return ownership.ErrInvalid }

func (sinkDatabase) Describe(error) string { return "" }

func (s sinkDatabase) TakeOver(_ context.Context, p *kafka.Partition) (sinkrun.Store, error) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	s.member.markStarted()
	store := sinkStore{streamWorker: s.streamWorker, partition: position{p.Topic(), p.ID()}, token: p.Tenure().Token()}
	row := s.sinkRows[store.partition]
	row.token = max(row.token, store.token)
	s.sinkRows[store.partition] = row
	return store, nil
}

func (s sinkDatabase) Read(_ context.Context, topic string, partition int32) (*sinkpos.Position, error) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	if stored := s.sinkRows[position{topic, partition}].position; stored != nil {
		return new(*stored), nil
	}
	return nil, nil
}

// A sinkStore writes to one row under one token.
type sinkStore struct {
	streamWorker
	partition position
	token     ownership.Token
}

func (s sinkStore) WasUnfenced() bool { return false }

func (s sinkStore) Position() (*sinkpos.Position, error) {
	return sinkDatabase{s.streamWorker}.Read(context.Background(), s.partition.topic, s.partition.partition)
}

func (s sinkStore) Save(ctx context.Context, end sinkpos.Position) error {
	return s.Write(ctx, nil, end)
}

func (s sinkStore) Write(_ context.Context, records []*kgo.Record, end sinkpos.Position) error {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	if s.sinkRows[s.partition].token != s.token {
		return &fence.StaleError{Token: s.token, Applied: ownership.NotApplied}
	}
	s.sinkRows[s.partition] = sinkRow{token: s.token, position: &end}
	s.member.lastWork = time.Now()
	for _, r := range records {
		s.w.accept(output{topic: outputTopic, key: string(r.Key), value: string(r.Value)})
	}
	return nil
}
