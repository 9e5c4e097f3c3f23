//go:build linux

package state_test

import (
	"context"
	"crypto/rand"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// join is a Worker on two topics of one partition.
type join struct {
	t                 testing.TB
	client            *kgo.Client
	transfers, limits string
	handled           chan string // Handle waits until it can send its record's topic.
}

func startJoin(t testing.TB, opts ...kgo.Opt) *join {
	brokers := kgo.SeedBrokers(cluster.Kafka{Brokers: 1}.ForTest(t).Addresses()...)
	client, err := kgo.NewClient(brokers, kgo.UnknownTopicRetries(-1), kgo.ProducerLinger(0))
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	group := "join-" + rand.Text()
	j := &join{t: t, client: client, transfers: group + "-transfers", limits: group + "-limits", handled: make(chan string)}
	created, err := kadm.NewClient(client).CreateTopics(t.Context(), 1, 1, nil, j.transfers, j.limits)
	testutil.Must(t, errors.Join(err, created.Error()))
	cfg := kafka.WorkerConfig{
		Config:        kafka.Config{Group: group, Topics: []string{j.transfers, j.limits}, Owner: "test", AllowSingleReplica: true},
		CoPartitioned: true,
		Handle: func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			select {
			case j.handled <- r.Topic:
			case <-t.Context().Done():
			}
			return nil, nil
		},
	}
	testutil.Must(t, kafka.CreateClaimsTopic(t.Context(), cfg.Config, brokers))
	worker, err := kafka.NewWorker(t.Context(), cfg, append(opts, brokers)...)
	testutil.Must(t, err)
	t.Cleanup(func() { _ = worker.Close(context.Background()) })
	for _, topic := range cfg.Topics {
		j.send(topic, 1)
		j.next()
	}
	return j
}

func (j *join) send(topic string, n int) {
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: []byte("1")}
	}
	testutil.Must(j.t, j.client.ProduceSync(j.t.Context(), records...).FirstErr())
}

func (j *join) next() (topic string) {
	select {
	case topic = <-j.handled:
	case <-time.After(patience):
		j.t.Fatal("no record arrives")
	}
	return topic
}

func TestLimitDoesNotPassTheTransfersOfAStall(t *testing.T) {
	testutil.FullOnly(t)
	j := startJoin(t, kgo.FetchMaxWait(5*time.Second))
	j.send(j.transfers, 1)
	for range 16 {
		time.Sleep(100 * time.Millisecond)
		j.send(j.transfers, 1000)
	}
	time.Sleep(3 * time.Second)
	j.send(j.limits, 1)
	time.Sleep(time.Second)
	for left := 16_001; left > 0; left-- {
		if j.next() == j.limits {
			t.Fatalf("the limit has passed %d transfers", left)
		}
	}
	if topic := j.next(); topic != j.limits {
		t.Errorf("the last record is from %s", topic)
	}
}
