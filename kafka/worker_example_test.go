package kafka_test

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership/fence"
)

// A worker adds up what is in its partitions, and writes each sum to another topic
// together with how far it has read: both or neither, and only while the partition is
// its own.
func ExampleWorker() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cluster, err := kfake.NewCluster(kfake.SeedTopics(2, "payments", "sums")) // brokers in this process
	if err != nil {
		fmt.Println(err)
		return
	}
	defer cluster.Close()
	brokers := kgo.SeedBrokers(cluster.ListenAddrs()...)

	cfg := kafka.Config{Group: "sums", Topics: []string{"payments"}, Owner: "worker-1"}
	client, err := kgo.NewClient(brokers)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close()
	for i := range 10 {
		client.Produce(ctx, &kgo.Record{Topic: "payments", Key: fmt.Append(nil, i), Value: []byte{byte(i)}}, nil)
	}
	if err := client.Flush(ctx); err != nil {
		fmt.Println(err)
		return
	}

	var done sync.WaitGroup
	done.Add(10)
	worker, err := kafka.NewWorker(ctx, kafka.WorkerConfig{
		Config:       cfg,
		Transactions: &kafka.FenceConfig{},
		Work: func(ctx context.Context, p *kafka.Partition) error {
			for {
				batch, err := p.Next(ctx)
				if err != nil {
					return err // not ours any more, or closing
				}
				sum := 0
				for _, r := range batch {
					sum += int(r.Value[0])
				}
				record := &kgo.Record{Topic: "sums", Value: fmt.Append(nil, sum)}
				verdict, err := p.CommitWith(ctx, batch[len(batch)-1], record)
				if verdict != fence.Accepted {
					return err
				}
				done.Add(-len(batch))
			}
		},
	}, brokers, kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		fmt.Println(err)
		return
	}
	done.Wait()
	fmt.Println("all payments are added up")
	fmt.Println(worker.Close(ctx))
	// Output:
	// all payments are added up
	// <nil>
}
