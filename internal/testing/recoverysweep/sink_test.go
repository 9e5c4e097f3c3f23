package recoverysweep

import (
	"context"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sink"
)

const (
	topic          = "payments"
	partitionCount = 6
)

// sinkService is a sink with state and a journal, as in docs/guides/sink.md. Each partition has one account. The brokers are never slow.
var sinkService = service{
	name:          "sink",
	members:       2,
	accounts:      partitionCount,
	batch:         1,
	leasesOnKafka: true,
	deploy:        deploySink,
}

type sinks struct {
	*world
	client   []kgo.Opt
	producer *kgo.Client
}

func deploySink(w *world) deployment {
	network := new(kfake.VirtualNetwork)
	partitions := kfake.SeedTopics(int32(w.service.accounts), topic)
	brokers, err := kfake.NewCluster(kfake.Ports(9001, 9002, 9003), kfake.ListenFn(network.Listen), partitions)
	testutil.Must(w.t, err)
	w.t.Cleanup(brokers.Close)
	client := []kgo.Opt{kgo.SeedBrokers(brokers.ListenAddrs()...), kgo.Dialer(network.DialContext), kgo.DisableClientMetrics()}
	producer, err := kgo.NewClient(append(slices.Clone(client), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	testutil.Must(w.t, err)
	w.t.Cleanup(producer.Close)
	return sinks{w, client, producer}
}

func (s sinks) run(ctx context.Context, m *member) error {
	db, err := m.open(ctx)
	if err != nil {
		return err
	}
	defer db.Close(context.WithoutCancel(ctx))
	if err := db.ChangeSchema(ctx, cassandra.CreateJournalTable(keyspace)); err != nil {
		return err
	}
	group := kafka.Config{Group: "ledger", Topics: []string{topic}, Owner: m.name, Hooks: append(m.hooks(), startHook{m})}
	if err := kafka.CreateClaimsTopic(ctx, group, s.client...); err != nil {
		return err
	}
	return sink.RunStateful(ctx, sink.Config{
		Kafka:   group,
		Client:  s.client,
		Session: db.Session(),
		Journal: cassandra.JournalConfig{Keyspace: keyspace, Tables: ledgerTables, Hooks: m.hooks()},
	}, s.load)
}

// A startHook ends the start of a sink when it has joined its group.
type startHook struct{ member *member }

func (h startHook) OnSession(e ownership.SessionEvent) {
	if e.Open {
		h.member.markStarted()
	}
}

func (s sinks) load(ctx context.Context, partition *sink.State) (sink.Apply, error) {
	state, err := scanBalance(partition.Query(ctx, selectBalance, partition.Key...))
	if err != nil {
		return nil, err
	}
	return func(r *kgo.Record) ([]cassandra.Statement, error) {
		input, err := strconv.Atoi(string(r.Value))
		if err != nil {
			return nil, err
		}
		state = state.plus(input)
		return s.ledger.book(int(r.Partition), input, state), nil
	}, nil
}

func (s sinks) feed(ctx context.Context, account int) {
	for input := 1; s.input.await(ctx, account, input) == nil; input++ {
		record := &kgo.Record{Topic: topic, Partition: int32(account), Value: []byte(strconv.Itoa(input))}
		s.producer.Produce(ctx, record, func(_ *kgo.Record, err error) {
			if err != nil && ctx.Err() == nil {
				s.t.Errorf("producing input %d of account %d: %v", input, account, err)
			}
		})
	}
}
