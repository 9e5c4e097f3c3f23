// Command leader elects one leader among three replicas, on Cassandra or Kafka. Each leader shuts down after a few
// ticks, and a standby takes over with a higher token.
//
//	go run ./examples/leader
//	go run ./examples/leader -backend kafka
package main

import (
	"context"
	"flag"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/examples/internal/example"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

var backend = flag.String("backend", "cassandra", "cassandra or kafka")

func main() { example.Main(run) }

func run(ctx context.Context, env *example.Env) error {
	open, err := setUp(ctx, env)
	if err != nil {
		return err
	}
	return example.Replicas(ctx, 3, func(ctx context.Context, name string) error {
		own, err := open(name)
		if err != nil {
			return err
		}
		defer own.Close(context.WithoutCancel(ctx))
		return ownership.Run(ctx, own, "leader", func(ctx context.Context, t *ownership.Tenure) error {
			env.Log.Printf("%s leads with token %d", name, t.Token())
			for range 3 {
				select {
				case <-ctx.Done(): // leadership is in doubt, or the process is stopping
					return context.Cause(ctx)
				case <-time.After(250 * time.Millisecond):
					env.Log.Printf("%s ticks", name)
				}
			}
			env.Log.Printf("%s shuts down", name)
			return nil
		})
	})
}

// setUp creates the tables or topics, and returns a function that connects one replica.
func setUp(ctx context.Context, env *example.Env) (func(name string) (ownership.Ownership, error), error) {
	switch *backend {
	case "cassandra":
		db, cfg, err := env.Cassandra(ctx)
		return func(name string) (ownership.Ownership, error) {
			cfg := cfg
			cfg.Owner = name
			return cassandra.New(ctx, db, cfg)
		}, err
	case "kafka":
		brokers, cfg, err := env.Kafka("example-leader")
		if err != nil {
			return nil, err
		}
		// With neither Slots nor Topics, the group is in the queue mode: standbys lead in order of arrival.
		return func(name string) (ownership.Ownership, error) {
			cfg := cfg
			cfg.Owner = name
			return kafka.New(ctx, cfg, brokers)
		}, kafka.CreateClaimsTopic(ctx, cfg, brokers)
	}
	return nil, fmt.Errorf("-backend is %q: it must be cassandra or kafka", *backend)
}
