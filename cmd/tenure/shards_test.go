package main

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

func testShardNames(c cli, backend shard.Backend) {
	m, err := shard.Join(c.Context(), backend, shard.Config{Name: "orders", Size: 2}, func(ctx context.Context, _ int, _ *ownership.Tenure) error {
		<-ctx.Done()
		return nil
	})
	must(c.T, err)
	c.Cleanup(func() { m.Close(context.Background()) })
	until(c.T, "the shards are owned", func() bool { return !strings.Contains(c.want(0, "", "status", "shards", "orders"), "unowned") })
	c.want(0, "worker#", "holder", "orders/1")
	c.want(1, "status shards orders", "revoke", "--yes", "orders/1")
	for _, name := range []string{"orders/2", "other/1"} {
		if out := c.want(0, "(vacant)", "holder", name); strings.Contains(out, "not checked") {
			c.Error(out)
		}
	}
}

func TestShardNamesOnCassandra(t *testing.T) {
	t.Parallel()
	c, _, db := onCassandra(t)
	backend, err := cassandra.Shards(t.Context(), db, cassandra.Config{Keyspace: "app", Owner: "worker", AllowSingleReplica: true})
	must(t, err)
	testShardNames(c, backend)
}

func TestShardNamesOnKafka(t *testing.T) {
	t.Parallel()
	c, fake := onKafka(t)
	backend, err := kafka.Shards(kafka.Config{Owner: "worker", Replicas: 1, AllowSingleReplica: true}, kgo.SeedBrokers(fake.ListenAddrs()...))
	must(t, err)
	testShardNames(c, backend)
	for _, group := range []string{"--group=tenure", "--group=tenure-shards-orders"} {
		c.want(0, "worker#", "status", "shards", "orders", group)
		c.want(0, "worker#", "holder", "orders/1", group)
	}
}
