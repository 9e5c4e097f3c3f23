// Package replicas starts the replicas of a sharded example on the backend that its flags choose. A real service needs
// only one call of cassandra.Shards or kafka.Shards instead.
package replicas

import (
	"context"
	"flag"
	"fmt"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/examples/internal/example"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership/shard"
)

var (
	backend = flag.String("backend", "cassandra", "where the shard set is stored: cassandra or kafka")
	only    = flag.String("replica", "", "run one replica with this `name` (default: three replicas in this process)")
)

// Run calls serve once for each replica, and returns when all calls have returned.
func Run(ctx context.Context, env *example.Env, db *gocql.Session, cfg cassandra.Config, serve func(context.Context, shard.Backend) error) error {
	open, err := chooseBackend(ctx, env, db, cfg)
	if err != nil {
		return err
	}
	replica := func(ctx context.Context, name string) error {
		sets, err := open(name)
		if err != nil {
			return err
		}
		err = serve(ctx, sets)
		if err != nil && ctx.Err() != nil { // example.Main ignores errors after a signal.
			env.Log.Printf("%s: shutdown failed: %v", name, err)
		}
		return err
	}
	if *only != "" {
		return replica(ctx, *only)
	}
	return example.Replicas(ctx, 3, replica)
}

func chooseBackend(ctx context.Context, env *example.Env, db *gocql.Session, cfg cassandra.Config) (func(name string) (shard.Backend, error), error) {
	switch *backend {
	case "cassandra":
		return func(name string) (shard.Backend, error) {
			cfg := cfg
			cfg.Owner = name
			return cassandra.Shards(ctx, db, cfg)
		}, nil
	case "kafka":
		brokers, cfg, err := env.Kafka("example")
		return func(name string) (shard.Backend, error) {
			cfg := cfg
			cfg.Owner = name
			return kafka.Shards(cfg, brokers)
		}, err
	}
	return nil, fmt.Errorf("-backend is %q: it must be cassandra or kafka", *backend)
}
