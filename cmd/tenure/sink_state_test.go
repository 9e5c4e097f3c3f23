package main

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// The tenures belong to "accounts", and the operator names "orders".
func TestJoinedTopicWithStateIsSteered(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.Bubble(t, func(t *testing.T) {
		s, cfg := newNumberSink(t)
		_, err := kadm.NewClient(s.client).CreateTopic(t.Context(), 2, 1, nil, "accounts")
		testutil.Must(t, err)
		cfg.Kafka.Topics = []string{"orders", "accounts"}
		cfg.Kafka.Hooks = ownership.Hooks{}
		handle := func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			kafka.StateOf(ctx).Put(r.Value, r.Value)
			_, err := strconv.Atoi(string(r.Value))
			return nil, err
		}
		start := func(changelog string) *kafka.Worker {
			worker, err := kafka.NewWorker(t.Context(), kafka.WorkerConfig{Config: cfg.Kafka, Handle: handle, CoPartitioned: true, StateTopic: changelog}, cfg.Client...)
			testutil.Must(t, err)
			t.Cleanup(func() { _ = worker.Close(context.Background()) })
			return worker
		}
		s.send(0, "1", "bad")
		first := start("state")
		status := s.awaitStatus("tenure sink skip app orders/0 1", "app")
		if !strings.Contains(status, "a record of orders/0 fails") || strings.Contains(status, "no member holds the partition, and") {
			t.Error(status)
		}
		s.want(0, "applied", "sink", "skip", "app", "orders/0", "1", "--yes")
		testutil.Must(t, first.Close(t.Context()))

		start("misspelt")
		s.awaitStatus("set StateTopic back", "app")
		s.want(0, "applied", "sink", "accept", "app", "orders/0", "--yes")
		s.want(0, "the state stays as it is", "sink", "seek", "app", "orders/0", "--start", "--yes")
		s.awaitStatus("tenure sink skip app orders/0 1", "app")
	})
}
