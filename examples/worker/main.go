// Command worker turns each payment in one Kafka topic into exactly one receipt in another, until Ctrl-C.
//
//	go run ./examples/worker
package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/examples/internal/example"
	"github.com/tenure-go/tenure/kafka"
)

const (
	payments    = "example-worker-payments"
	receipts    = "example-worker-receipts"
	deadLetters = "example-worker-dead-letters"
)

func main() { example.Main(run) }

func run(ctx context.Context, env *example.Env) error {
	brokers, cfg, err := env.Kafka("example-worker")
	if err != nil {
		return err
	}
	cfg.Owner, cfg.Topics = "worker-1", []string{payments}
	if err := env.SendPayments(ctx, brokers, payments, receipts, deadLetters); err != nil {
		return err
	}
	worker, err := kafka.NewWorker(ctx, kafka.WorkerConfig{Config: cfg, Handle: issueReceipt, Concurrency: 8, DeadLetterTopic: deadLetters}, brokers)
	if err != nil {
		return err
	}
	defer worker.Close(context.WithoutCancel(ctx))
	return countReceipts(ctx, env, brokers)
}

// issueReceipt returns the output of one payment. A payment without a valid amount becomes a dead letter.
func issueReceipt(_ context.Context, payment *kgo.Record) ([]*kgo.Record, error) {
	amount, err := strconv.Atoi(string(payment.Value))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", kafka.ErrBadRecord, err)
	}
	return []*kgo.Record{{Topic: receipts, Key: payment.Key, Value: fmt.Appendf(nil, "received %d", amount)}}, nil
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
