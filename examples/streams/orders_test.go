package streams

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
)

func TestUnpaidOrderIsCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := fakeKafka(t, "orders", "payments", "results", "orders-dead")
		startWorker(t, Orders(kafka.Config{Group: "shop", Owner: "test"}), opts)
		client, err := kgo.NewClient(append(opts, kgo.ConsumeTopics("results"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
		must(t, err)
		defer client.Close()

		ordered := time.Now()
		must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Key: []byte("17"), Value: []byte("a book")}).FirstErr())
		ctx, cancel := context.WithTimeout(t.Context(), 16*time.Minute)
		defer cancel()
		results := client.PollFetches(ctx).Records()
		if len(results) != 1 || string(results[0].Value) != "cancelled" || time.Since(ordered) < payWithin {
			t.Errorf("after %v the results are %v", time.Since(ordered), results)
		}
	})
}

// fakeKafka uses no sockets, because synctest advances its clock only while nothing waits for real I/O.
func fakeKafka(t *testing.T, topics ...string) []kgo.Opt {
	network := new(kfake.VirtualNetwork)
	cluster, err := kfake.NewCluster(kfake.Ports(9001, 9002, 9003), kfake.ListenFn(network.Listen), kfake.SeedTopics(3, topics...))
	must(t, err)
	t.Cleanup(cluster.Close)
	return []kgo.Opt{kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.Dialer(network.DialContext)}
}

func startWorker(t *testing.T, cfg kafka.WorkerConfig, opts []kgo.Opt) *kafka.Worker {
	worker, err := kafka.NewWorker(t.Context(), cfg, opts...)
	must(t, err)
	t.Cleanup(func() { must(t, worker.Close(context.Background())) })
	return worker
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
