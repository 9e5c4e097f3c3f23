//go:build linux

// Slowservice is the program of docs/guides/sharding.md with slow callbacks and with server-sent events. It keeps its counters in memory,
// and stores them in Unload. SIGUSR1 cuts it off from Cassandra.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
	"github.com/tenure-go/tenure/ownership/shard/shardhttp"
)

var (
	nodes    = flag.String("cassandra", "", "the nodes")
	brokers  = flag.String("kafka", "", "the brokers, if the set is on Kafka")
	keyspace = flag.String("keyspace", "", "an existing keyspace")
	set      = flag.String("set", "", "the name of the set")
	size     = flag.Int("size", 256, "the number of shards")
	replica  = flag.String("replica", "", "the name of this process")
	listen   = flag.String("listen", "", "the address of this process")
	delay    = flag.Duration("delay", 3*time.Second, "the time of Load and of Unload")
	through  = flag.Bool("write-through", false, "store each increment at once, and have no Unload")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	cut, stop := signal.NotifyContext(context.Background(), syscall.SIGUSR1)
	defer stop()
	cluster := gocql.NewCluster(strings.Split(*nodes, ",")...)
	cluster.Keyspace = *keyspace
	cluster.Dialer = link{cut: cut}
	cfg := cassandra.Config{Keyspace: *keyspace, Owner: *replica, AllowSingleReplica: len(cluster.Hosts) == 1}
	db, err := cassandra.Open(ctx, cluster, cfg)
	if err != nil {
		return err
	}
	defer db.Close(context.WithoutCancel(ctx))
	const create = "CREATE TABLE IF NOT EXISTS slow_counters (shard text, name text, value bigint, PRIMARY KEY (shard, name))"
	if err := db.ChangeSchema(ctx, create, cassandra.AddColumns(*keyspace, "slow_counters")); err != nil {
		return err
	}
	table, err := db.Fence(ctx, "slow_counters")
	if err != nil {
		return err
	}
	var backend shard.Backend
	if *brokers == "" {
		backend, err = cassandra.Shards(ctx, db.Session(), cfg)
	} else {
		seeds := strings.Split(*brokers, ",")
		backend, err = kafka.Shards(kafka.Config{Owner: *replica, AllowSingleReplica: len(seeds) == 1}, kgo.SeedBrokers(seeds...))
	}
	if err != nil {
		return err
	}
	return serve(ctx, backend, table)
}

func serve(ctx context.Context, backend shard.Backend, table *cassandra.Fence) error {
	listener, err := net.Listen("tcp", *listen)
	if err != nil {
		return err
	}
	lifecycle := shard.Lifecycle[*counters]{
		Load: func(ctx context.Context, _ int, t *ownership.Tenure) (*counters, error) { return load(ctx, table, t) },
	}
	if !*through {
		lifecycle.Unload = unload
	}
	member, err := shard.JoinStateful(ctx, backend, shard.Config{Name: *set, Size: *size, Address: listener.Addr().String()}, lifecycle)
	if err != nil {
		return err
	}
	name := func(r *http.Request) string { return r.PathValue("name") }
	increments, err := shardhttp.NewHandler(member, shardhttp.Config{Key: name, Serial: true}, increment)
	if err != nil {
		return err
	}
	events, err := shardhttp.NewHandler(member, shardhttp.Config{Key: name}, sendEvents)
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle("POST /counters/{name}", increments)
	mux.Handle("GET /events/{name}", events)
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second}
	go server.Serve(listener)
	log.Printf("serving http://%s/counters/", listener.Addr())

	<-ctx.Done()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	return errors.Join(member.Drain(ctx), server.Shutdown(ctx), member.Close(ctx))
}

// counters is the state of one shard.
type counters struct {
	shard  string
	writer *cassandra.Writer
	mu     sync.Mutex
	values map[string]int64
}

func load(ctx context.Context, table *cassandra.Fence, t *ownership.Tenure) (*counters, error) {
	writer, err := table.TakeOver(ctx, t, t.Resource())
	if err != nil {
		return nil, err
	}
	c := &counters{shard: t.Resource(), writer: writer, values: map[string]int64{}}
	rows := writer.Query(ctx, "SELECT name, value FROM slow_counters WHERE shard = ? AND name > ''", c.shard).Iter()
	var name string
	var value int64
	for rows.Scan(&name, &value) {
		c.values[name] = value
	}
	return c, errors.Join(rows.Close(), retry.Sleep(ctx, *delay))
}

func (c *counters) store(name string, value int64) cassandra.Statement {
	return cassandra.CQL("UPDATE slow_counters SET value = ? WHERE shard = ? AND name = ?", value, c.shard, name)
}

// unload ends the process if the flush is lost.
func unload(ctx context.Context, _ int, c *counters) error {
	var updates []cassandra.Statement
	for name, value := range c.values {
		updates = append(updates, c.store(name, value))
	}
	err := retry.Sleep(ctx, *delay)
	if err == nil && len(updates) > 0 {
		_, err = c.writer.Write(ctx, updates...)
	}
	if err != nil {
		log.Fatalf("the flush of %s is lost: %v", c.shard, err)
	}
	return nil
}

func increment(w http.ResponseWriter, r *http.Request, c *counters) error {
	name := r.PathValue("name")
	c.mu.Lock()
	c.values[name]++
	value := c.values[name]
	c.mu.Unlock()
	if *through {
		if _, err := c.writer.Write(r.Context(), c.store(name, value)); err != nil {
			return errors.Join(err, shard.ErrReload)
		}
	}
	_, err := fmt.Fprintf(w, "%d (%s on %s)", value, c.shard, *replica)
	return err
}

func sendEvents(w http.ResponseWriter, r *http.Request, _ *counters) error {
	w.Header().Set("Content-Type", "text/event-stream")
	for {
		fmt.Fprint(w, "data: alive\n\n")
		w.(http.Flusher).Flush()
		if retry.Sleep(r.Context(), time.Second) != nil {
			return nil
		}
	}
}

// link is a connection to Cassandra, and its dialer. It drops all requests once cut has ended.
type link struct {
	net.Conn
	cut context.Context
}

func (l link) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	return link{conn, l.cut}, err
}

func (l link) Write(p []byte) (int, error) {
	if l.cut.Err() != nil {
		return len(p), nil
	}
	return l.Conn.Write(p)
}
