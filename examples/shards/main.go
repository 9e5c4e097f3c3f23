// Command shards runs three replicas of an HTTP counter service that share 16 shards, until Ctrl-C. Any replica accepts
// a request and forwards it to the owner of the key's shard. The counters are in a fenced Cassandra table.
//
//	go run ./examples/shards [-backend kafka]
//	curl -X POST http://ADDRESS/counters/alice
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/examples/internal/example"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership/shard"
)

var backend = flag.String("backend", "cassandra", "where the shard set is stored: cassandra or kafka")

func main() { example.Main(run) }

func run(ctx context.Context, env *example.Env) error {
	db, cfg, err := env.Cassandra(ctx,
		"CREATE TABLE IF NOT EXISTS tenure_examples.counters (shard text, name text, value bigint, PRIMARY KEY (shard, name))",
		cassandra.AddColumns("tenure_examples", "counters"))
	if err != nil {
		return err
	}
	table, err := cassandra.NewFence(ctx, db, cassandra.FenceConfig{Keyspace: "tenure_examples", Table: "counters"})
	if err != nil {
		return err
	}
	open, err := chooseBackend(ctx, env, db, cfg)
	if err != nil {
		return err
	}
	return example.Replicas(ctx, 3, func(ctx context.Context, name string) error {
		sets, err := open(name)
		if err != nil {
			return err
		}
		return serve(ctx, env, sets, table)
	})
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

// serve runs one replica.
func serve(ctx context.Context, env *example.Env, sets shard.Backend, table *cassandra.Fence) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer listener.Close()
	s := &service{table: table}
	s.member, err = shard.Join(ctx, sets, shard.Config{Name: "counters", Size: shards, Address: listener.Addr().String()}, s.own)
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /counters/{name}", s.handle)
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second}
	go server.Serve(listener)
	env.Log.Printf("%s: curl -X POST http://%s/counters/alice", s.member.Owner().Name, listener.Addr())

	<-ctx.Done()
	// Drain first: the replica keeps serving and forwarding while its shards move.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	return errors.Join(s.member.Drain(ctx), server.Shutdown(ctx), s.member.Close(ctx))
}
