package shard_test

import (
	"context"
	"fmt"
	"log"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/shard"
)

func ExampleRun() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	// A service uses cassandra.Shards or kafka.Shards here.
	backend, err := memory.Shards(memory.NewStore(memory.StoreOptions{}), "replica-1")
	if err != nil {
		log.Fatal(err)
	}
	err = shard.Run(ctx, backend, shard.Config{Name: "orders", Size: 64}, func(ctx context.Context, n int, t *ownership.Tenure) error {
		if n == 7 {
			fmt.Println("running", t.Resource(), "with token", t.Token())
			stop()
		}
		<-ctx.Done()
		return nil
	})
	fmt.Println(err)
	// Output:
	// running orders/7 with token 1
	// <nil>
}
