package kafka_test

import (
	"context"
	"fmt"
	"log"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
)

// Handle turns each payment into exactly one receipt. A payment that it cannot parse goes to the dead-letter topic.
func ExampleNewWorker() {
	issueReceipt := func(_ context.Context, payment *kgo.Record) ([]*kgo.Record, error) {
		amount, err := strconv.Atoi(string(payment.Value))
		if err != nil {
			return nil, fmt.Errorf("%w: %w", kafka.ErrBadRecord, err)
		}
		text := fmt.Appendf(nil, "received %d", amount)
		return []*kgo.Record{{Topic: "receipts", Key: payment.Key, Value: text}}, nil
	}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cluster, err := kfake.NewCluster(kfake.SeedTopics(1, "payments", "receipts", "payments-dead"))
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	seeds := kgo.SeedBrokers(cluster.ListenAddrs()...) // A service names its own brokers.

	cfg := kafka.Config{Group: "billing", Topics: []string{"payments"}, Owner: "replica-1"}
	worker, err := kafka.NewWorker(ctx, kafka.WorkerConfig{
		Config:          cfg,
		Handle:          issueReceipt,
		DeadLetterTopic: "payments-dead",
	}, seeds)
	if err != nil {
		log.Fatal(err)
	}
	defer worker.Close(context.WithoutCancel(ctx))

	// Another client sends two payments. It reads only committed records, so it sees each result once.
	committed := kgo.FetchIsolationLevel(kgo.ReadCommitted())
	client, err := kgo.NewClient(seeds, committed, kgo.ConsumeTopics("receipts", "payments-dead"))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	sent := client.ProduceSync(ctx,
		&kgo.Record{Topic: "payments", Key: []byte("alice"), Value: []byte("5")},
		&kgo.Record{Topic: "payments", Key: []byte("bob"), Value: []byte("ten")})
	if err := sent.FirstErr(); err != nil {
		log.Fatal(err)
	}
	var results []*kgo.Record
	for len(results) < 2 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			log.Fatal(err)
		}
		results = append(results, fetches.Records()...)
	}
	for _, r := range results {
		fmt.Printf("%s: %s, %s\n", r.Topic, r.Key, r.Value)
	}
	// Unordered output:
	// receipts: alice, received 5
	// payments-dead: bob, ten
}

// A Worker keeps each customer's cart in its state, and reports the cart as abandoned when no further item arrives.
func ExampleState_SetTimer() {
	const abandonAfter = time.Second // A service would wait longer, and allow for the delay of its producers.
	addItem := func(ctx context.Context, item *kgo.Record) ([]*kgo.Record, error) {
		state := kafka.StateOf(ctx)
		cart := state.Get(item.Key)
		cart = fmt.Appendf(nil, "%s[%s]", cart, item.Value)
		state.Put(item.Key, cart)
		due := item.Timestamp.Add(abandonAfter) // Unlike time.Now, the record's time is also right after downtime.
		state.SetTimer(item.Key, due)           // This replaces the key's earlier timer.
		return nil, nil
	}
	// OnTimer gets the timer's key, and that key's value in the state.
	abandon := func(ctx context.Context, cart *kgo.Record) ([]*kgo.Record, error) {
		state := kafka.StateOf(ctx)
		state.Put(cart.Key, nil) // A nil value deletes the key.
		return []*kgo.Record{{Topic: "abandoned", Key: cart.Key, Value: cart.Value}}, nil
	}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cluster, err := kfake.NewCluster(kfake.SeedTopics(1, "items", "abandoned"))
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	seeds := kgo.SeedBrokers(cluster.ListenAddrs()...) // A service names its own brokers.

	// Another client sends two items. The timer fires only after the Worker has handled both, however late it starts.
	committed := kgo.FetchIsolationLevel(kgo.ReadCommitted())
	client, err := kgo.NewClient(seeds, committed, kgo.ConsumeTopics("abandoned"))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	added := time.Now()
	sent := client.ProduceSync(ctx,
		&kgo.Record{Topic: "items", Key: []byte("alice"), Value: []byte("tea"), Timestamp: added},
		&kgo.Record{Topic: "items", Key: []byte("alice"), Value: []byte("milk"), Timestamp: added})
	if err := sent.FirstErr(); err != nil {
		log.Fatal(err)
	}

	cfg := kafka.Config{Group: "carts", Topics: []string{"items"}, Owner: "replica-1"}
	worker, err := kafka.NewWorker(ctx, kafka.WorkerConfig{
		Config:     cfg,
		StateTopic: "carts-state", // The Worker creates this topic.
		Handle:     addItem,
		OnTimer:    abandon,
	}, seeds)
	if err != nil {
		log.Fatal(err)
	}
	defer worker.Close(context.WithoutCancel(ctx))

	var carts []*kgo.Record
	for len(carts) == 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			log.Fatal(err)
		}
		carts = fetches.Records()
	}
	fmt.Printf("%s abandoned %s\n", carts[0].Key, carts[0].Value)
	// Output: alice abandoned [tea][milk]
}
