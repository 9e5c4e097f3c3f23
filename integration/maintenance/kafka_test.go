//go:build linux

package maintenance

import (
	"context"
	"errors"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

type kafkaBackend struct{}

func (kafkaBackend) port() string { return "9092" }

func outputTopic(s service) string { return string(s) + "-output" }

func (kafkaBackend) open(ctx context.Context, s settings) (*client, error) {
	opts := []kgo.Opt{kgo.SeedBrokers(s.contactPoints...)}
	if s.dial != nil {
		opts = append(opts, kgo.Dialer(s.dial))
	}
	cfg := kafka.Config{Group: string(s.service), Owner: s.owner, Hooks: s.hooks}
	shards, err := kafka.Shards(cfg, opts...)
	if err != nil {
		return nil, err
	}
	own, err := kafka.Open(ctx, cfg, opts...)
	if err != nil {
		return nil, err
	}
	topic := outputTopic(s.service)
	if err := own.CreateTopic(ctx, topic, 1); err != nil {
		return nil, errors.Join(err, own.Close(context.WithoutCancel(ctx)))
	}
	takeOver := func(ctx context.Context, t *ownership.Tenure) (writer, error) {
		w, err := own.TakeOver(ctx, t)
		write := func(ctx context.Context, id writeID) (fence.Verdict, error) {
			return w.Write(ctx, &kgo.Record{Topic: topic, Value: strconv.AppendInt(nil, int64(id), 10)})
		}
		return writer{write: write, settle: w.Settle}, err
	}
	return &client{Ownership: own, shards: shards, takeOver: takeOver}, nil
}

// readBack appends a record without a value, and reads the committed records before it.
func (kafkaBackend) readBack(ctx context.Context, hosts []string, s service) ([]writeID, error) {
	topic := outputTopic(s)
	reader, err := kgo.NewClient(kgo.SeedBrokers(hosts...), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	if err := reader.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr(); err != nil {
		return nil, err
	}
	var ids []writeID
	for {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		for record := range fetches.RecordsAll() {
			if record.Value == nil {
				return ids, nil
			}
			id, err := strconv.ParseInt(string(record.Value), 10, 64)
			if err != nil {
				return nil, err
			}
			ids = append(ids, writeID(id))
		}
	}
}
