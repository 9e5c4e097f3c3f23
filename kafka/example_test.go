package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// brokers starts three brokers within the process. A program has its own.
func brokers(opts ...kfake.Opt) (seeds kgo.Opt, stop func()) {
	c, err := kfake.NewCluster(append(opts, kfake.NumBrokers(3))...)
	if err != nil {
		panic(err)
	}
	return kgo.SeedBrokers(c.ListenAddrs()...), c.Close
}

// A leader writes a record, which the brokers would refuse from a former leader.
func ExampleOpen() {
	seeds, stop := brokers(kfake.SeedTopics(1, "reports"))
	defer stop()
	ctx := context.Background()
	client, err := kafka.Open(ctx, kafka.Config{Group: "reporter", Owner: "web-1"}, seeds)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close(ctx)

	err = ownership.Run(ctx, client, "leader", func(ctx context.Context, t *ownership.Tenure) error {
		w, err := client.TakeOver(ctx, t)
		if err != nil {
			return err
		}
		verdict, err := w.Write(ctx, &kgo.Record{Topic: "reports", Value: []byte("daily")})
		fmt.Println(verdict)
		return err
	})
	fmt.Println(err)
	// Output:
	// accepted
	// <nil>
}

// A program that has a consumer starts Tenure with the same brokers and credentials, in a group of its own.
func ExampleConnectionOptions() {
	seeds, stop := brokers(kfake.SeedTopics(6, "orders"))
	defer stop()
	ctx := context.Background()
	consumer, err := kgo.NewClient(seeds, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.BlockRebalanceOnPoll())
	if err != nil {
		fmt.Println(err)
		return
	}
	defer consumer.CloseAllowingRebalance()

	cfg := kafka.Config{Group: "billing-locks", Owner: "web-1"}
	client, err := kafka.Open(ctx, cfg, kafka.ConnectionOptions(consumer.Opts())...)
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(client.Close(ctx))
	// Output: <nil>
}

// Any process of the group can lock any name.
func ExampleNew() {
	seeds, stop := brokers()
	defer stop()
	ctx := context.Background()
	cfg := kafka.Config{Group: "billing", Owner: "web-1"}

	// Once, when the system is set up; it does no harm to do it at every start.
	if err := kafka.CreateClaimsTopic(ctx, cfg, seeds); err != nil {
		fmt.Println(err)
		return
	}
	own, err := kafka.New(ctx, cfg, seeds)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer own.Close(ctx) //nolint:errcheck // its error says what is left to expire

	err = ownership.Run(ctx, own, "the migration", func(ctx context.Context, t *ownership.Tenure) error {
		stamp := fence.StampOf(t) // goes along with every write
		fmt.Println(t.Resource(), "is ours:", t.State(), stamp.Token == t.Token())
		return nil
	})
	fmt.Println(err)
	// Output:
	// the migration is ours: held true
	// <nil>
}

// Work on every partition that the group assigns to this process.
func ExampleOwnership_Tenures() {
	seeds, stop := brokers(kfake.SeedTopics(4, "payments"))
	defer stop()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	cfg := kafka.Config{Group: "payments", Topics: []string{"payments"}, Owner: "worker-1"}
	if err := kafka.CreateClaimsTopic(ctx, cfg, seeds); err != nil {
		fmt.Println(err)
		return
	}
	own, err := kafka.New(ctx, cfg, seeds)
	if err != nil {
		fmt.Println(err)
		return
	}
	var work sync.WaitGroup
	var mu sync.Mutex
	done := 0
	for t, err := range own.Tenures(ctx) {
		if err != nil {
			break
		}
		work.Go(func() {
			defer t.Release(context.Background()) //nolint:errcheck // also after a loss: the work has ended
			// Work until the tenure's context ends. Here there is nothing to do.
			mu.Lock()
			defer mu.Unlock()
			if done++; done == 4 {
				cancel()
			}
		})
	}
	work.Wait()
	fmt.Println(done, "partitions")
	fmt.Println(own.Close(context.Background()))
	// Output:
	// 4 partitions
	// <nil>
}

// Who does not get what is assigned to another hears who holds it.
func ExampleOwnership_TryAcquire() {
	seeds, stop := brokers(kfake.SeedTopics(1, "payments"))
	defer stop()
	ctx := context.Background()
	cfg := kafka.Config{Group: "payments", Topics: []string{"payments"}, Owner: "first"}
	if err := kafka.CreateClaimsTopic(ctx, cfg, seeds); err != nil {
		fmt.Println(err)
		return
	}
	first, err := kafka.New(ctx, cfg, seeds)
	if err != nil {
		fmt.Println(err)
		return
	}
	t, err := first.Acquire(ctx, "payments/0")
	if err != nil {
		fmt.Println(err)
		return
	}
	cfg.Owner = "second"
	second, err := kafka.New(ctx, cfg, seeds)
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = second.TryAcquire(ctx, "payments/0")
	var held *ownership.HeldError
	if errors.Is(err, kafka.ErrNotAssigned) && errors.As(err, &held) {
		fmt.Println("held by", held.Holder.Owner.Name)
	}
	_ = t.Release(ctx)
	fmt.Println(second.Close(ctx), first.Close(ctx))
	// Output:
	// held by first
	// <nil> <nil>
}
