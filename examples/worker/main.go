// Command worker turns each payment in one Kafka topic into exactly one receipt in another, until Ctrl-C.
//
//	go run ./examples/worker
package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/examples/internal/example"
	"github.com/tenure-go/tenure/kafka"
)

const payments, receipts = "example-worker-payments", "example-worker-receipts"

func main() { example.Main(run) }

func run(ctx context.Context, env *example.Env) error {
	brokers, cfg, err := env.Kafka("example-worker")
	if err != nil {
		return err
	}
	cfg.Owner, cfg.Topics = "worker-1", []string{payments}
	if err := errors.Join(env.SendPayments(ctx, brokers, payments, receipts), kafka.CreateClaimsTopic(ctx, cfg, brokers)); err != nil {
		return err
	}
	worker, err := kafka.NewWorker(ctx, kafka.WorkerConfig{Config: cfg, Transactions: &kafka.FenceConfig{}, Work: issueReceipts}, brokers)
	if err != nil {
		return err
	}
	defer worker.Close(context.WithoutCancel(ctx))
	return countReceipts(ctx, env, brokers)
}

// issueReceipts runs once for each partition that this process owns.
func issueReceipts(ctx context.Context, p *kafka.Partition) error {
	for {
		batch, err := p.Next(ctx)
		if err != nil {
			return err
		}
		var out []*kgo.Record
		for _, r := range batch {
			out = append(out, &kgo.Record{Topic: receipts, Key: r.Key, Value: fmt.Appendf(nil, "received %s", r.Value)})
		}
		// Commit the output and the offset atomically. WithoutCancel lets this batch finish during a shutdown.
		if _, err := p.CommitWith(context.WithoutCancel(ctx), batch[len(batch)-1], out...); err != nil {
			return err
		}
	}
}

func countReceipts(ctx context.Context, env *example.Env, brokers kgo.Opt) error {
	client, err := kgo.NewClient(brokers, kgo.ConsumeTopics(receipts), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer client.Close()
	for total := 0; ; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		total += fetches.NumRecords()
		env.Log.Printf("%d receipts", total)
	}
}
