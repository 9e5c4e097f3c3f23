// Package example holds what the examples share: flags, signal handling, and servers that run in the process when no
// address is given. A real service needs only gocql.NewCluster or kgo.SeedBrokers instead.
package example

import (
	"context"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// Hooks logs retried errors and lost tenures.
var Hooks = ownership.Hooks{ownership.NewLogHook(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})))}

// Env gives an example its servers and its output.
type Env struct {
	Log *log.Logger

	cassandra, kafka, dataCenter string
	replication                  int
	cleanup                      []func()
}

func newEnv(out *log.Logger) *Env { return &Env{Log: out, dataCenter: "datacenter1", replication: 3} }

// Main parses the flags and runs an example until it returns, or until SIGINT or SIGTERM.
func Main(run func(context.Context, *Env) error) {
	env := newEnv(log.New(os.Stdout, "", log.Ltime))
	flag.StringVar(&env.cassandra, "cassandra", "", "Cassandra `hosts`, separated by commas (default: an in-process server)")
	flag.StringVar(&env.kafka, "kafka", "", "Kafka `brokers`, separated by commas (default: in-process brokers)")
	flag.StringVar(&env.dataCenter, "datacenter", env.dataCenter, "Cassandra data centre")
	flag.IntVar(&env.replication, "replication", env.replication, "replication factor of new keyspaces and topics")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := env.run(ctx, run); err != nil {
		log.Fatal(err)
	}
}

func (e *Env) run(ctx context.Context, run func(context.Context, *Env) error) error {
	err := run(ctx, e)
	for i := len(e.cleanup) - 1; i >= 0; i-- {
		e.cleanup[i]()
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func hosts(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }

// Cassandra connects, creates keyspace tenure_examples with Tenure's tables, and runs the given schema statements.
func (e *Env) Cassandra(ctx context.Context, schema ...string) (*gocql.Session, cassandra.Config, error) {
	cfg := cassandra.Config{
		Keyspace: "tenure_examples", Hooks: Hooks,
		Replication: map[string]int{e.dataCenter: e.replication}, AllowSingleReplica: e.replication == 1,
	}
	cluster := gocql.NewCluster(hosts(e.cassandra)...)
	if e.cassandra == "" {
		fake, err := cqlfake.New(cqlfake.Options{Nodes: 3})
		if err != nil {
			return nil, cfg, err
		}
		cluster, e.cleanup = fake.ClusterConfig(), append(e.cleanup, func() { fake.Close() })
	}
	db, err := cassandra.Connect(ctx, cluster, cfg)
	if err != nil {
		return nil, cfg, err
	}
	e.cleanup = append(e.cleanup, db.Close)
	err = cassandra.CreateSchema(ctx, db, cfg)
	for ; err == nil && len(schema) > 0; schema = schema[1:] {
		err = db.Query(schema[0]).WithContext(ctx).Exec()
	}
	return db, cfg, err
}

// Kafka returns the client option that reaches the brokers, and the settings of a group.
func (e *Env) Kafka(group string) (kgo.Opt, kafka.Config, error) {
	cfg := kafka.Config{Group: group, Hooks: Hooks, Replicas: e.replication, AllowSingleReplica: e.replication == 1}
	if e.kafka != "" {
		return kgo.SeedBrokers(hosts(e.kafka)...), cfg, nil
	}
	fake, err := kfake.NewCluster()
	if err != nil {
		return nil, cfg, err
	}
	e.cleanup = append(e.cleanup, fake.Close)
	return kgo.SeedBrokers(fake.ListenAddrs()...), cfg, nil
}

// Replicas runs n replicas of a service in this process. It stops them all at the first error.
func Replicas(ctx context.Context, n int, replica func(ctx context.Context, name string) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	results := make(chan error)
	for i := range n {
		go func() { results <- replica(ctx, fmt.Sprint("replica-", i+1)) }()
	}
	for range n {
		if err := <-results; err != nil {
			cancel(err)
		}
	}
	return context.Cause(ctx)
}
