package manual

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// kafkaBackend opens the clients of one test, in a group of its own.
type kafkaBackend struct {
	*cluster.Cluster
	config kafka.Config
}

func newKafka(t *testing.T, timing ownership.Timing) kafkaBackend {
	brokers := cluster.Kafka{BrokerSession: 3 * time.Second}.ForTest(t)
	return kafkaBackend{brokers, kafka.Config{Group: unique("group"), Owner: "test", Timing: timing}}
}

func (b kafkaBackend) options(through dialer) []kgo.Opt {
	opts := []kgo.Opt{kgo.SeedBrokers(b.Addresses()...)}
	if through != nil {
		opts = append(opts, kgo.Dialer(through.DialContext))
	}
	return opts
}

func (b kafkaBackend) client(t *testing.T, through dialer) *kafka.Client {
	client, err := kafka.Open(patient(t), b.config, b.options(through)...)
	testutil.Must(t, err)
	closeAtEnd(t, client)
	return client
}

func (b kafkaBackend) open(t *testing.T, through dialer) ownership.Ownership {
	return b.client(t, through)
}

func (b kafkaBackend) shards(t *testing.T) shard.Backend {
	backend, err := kafka.Shards(b.config, b.options(nil)...)
	testutil.Must(t, err)
	return backend
}

func (b kafkaBackend) proxy(t *testing.T) *faultproxy.Network {
	return newProxy(t, faultproxy.NewKafka(), b.Cluster, "9092")
}

func (b kafkaBackend) loseData(t *testing.T) {
	cluster.DeleteTopic(t, b.config.Group+"-claims", b.options(nil)...)
}

// heal also waits until a restarted broker has caught up, as an operator does before stopping the next one.
func (b kafkaBackend) heal(t *testing.T) {
	testutil.Must(t, b.Heal(t.Context()))
	admin := kadm.NewClient(b.plainClient(t, kgo.MetadataMinAge(100*time.Millisecond)))
	testutil.Await(t, patience, func() error {
		metadata, err := admin.Metadata(t.Context())
		metadata.Topics.EachPartition(func(p kadm.PartitionDetail) {
			if len(p.ISR) < len(p.Replicas) {
				err = fmt.Errorf("%s/%d has the in-sync replicas %v", p.Topic, p.Partition, p.ISR)
			}
		})
		return err
	})
}

func (b kafkaBackend) flags() []string {
	return []string{"--kafka", b.Addresses()[0], "--group", b.config.Group}
}

func (b kafkaBackend) plainClient(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(b.options(nil), opts...)...)
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	return client
}

// group returns the settings of a consumer group that reads a topic.
func (b kafkaBackend) group(input *topic) kafka.Config {
	config := b.config
	config.Topics = []string{input.name}
	return config
}

func (b kafkaBackend) startWorker(t *testing.T, config kafka.WorkerConfig, through dialer) *kafka.Worker {
	worker, err := kafka.NewWorker(patient(t), config, b.options(through)...)
	testutil.Must(t, err)
	closeAtEnd(t, worker)
	return worker
}

// A topic has one partition, so its records have one order.
type topic struct {
	t        *testing.T
	name     string
	client   *kgo.Client
	received []string
}

func (b kafkaBackend) newTopic(t *testing.T) *topic {
	name := unique("topic")
	client := b.plainClient(t, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(250*time.Millisecond))
	testutil.Await(t, patience, func() error {
		_, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 3, nil, name)
		if errors.Is(err, kerr.TopicAlreadyExists) { // An attempt that timed out has created it.
			return nil
		}
		return err
	})
	client.AddConsumeTopics(name)
	return &topic{t: t, name: name, client: client}
}

// recordKey is the key of every record.
const recordKey = "alice"

func (p *topic) record(value string) *kgo.Record {
	return &kgo.Record{Topic: p.name, Key: []byte(recordKey), Value: []byte(value)}
}

func (p *topic) send(values ...string) {
	var records []*kgo.Record
	for _, value := range values {
		records = append(records, p.record(value))
	}
	testutil.Must(p.t, p.client.ProduceSync(patient(p.t), records...).FirstErr())
}

// readUntil returns the committed values from the start of the topic, once they are enough.
func (p *topic) readUntil(enough func() bool) []string {
	p.t.Helper()
	ctx := patient(p.t)
	for !enough() {
		if ctx.Err() != nil {
			p.t.Fatalf("the topic still has only %q", p.received)
		}
		p.client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { p.received = append(p.received, string(r.Value)) })
	}
	return p.received
}

func (p *topic) readThrough(last string) []string {
	p.t.Helper()
	return p.readUntil(func() bool { return slices.Contains(p.received, last) })
}

// want waits for this many values, and checks that the topic has exactly these.
func (p *topic) want(values ...string) {
	p.t.Helper()
	received := p.readUntil(func() bool { return len(p.received) >= len(values) })
	wantValues(p.t, received, values...)
}
