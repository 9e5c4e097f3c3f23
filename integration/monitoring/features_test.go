//go:build linux

package monitoring

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/examples/sql/outbox"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/schedule"
	"github.com/tenure-go/tenure/ownership/shard"
	"github.com/tenure-go/tenure/ownership/shard/shardhttp"
	"github.com/tenure-go/tenure/sink"
	"github.com/tenure-go/tenure/sqlfence"
	"github.com/tenure-go/tenure/sqlfence/sqlsink"
)

const (
	// partitions is also the number of shards and slots.
	partitions = 4
	pause      = time.Second
	slowCall   = 1500 * time.Millisecond
	// badValue makes a record a dead letter.
	badValue = "bad"
)

var errBroken = errors.New("the test has broken the work")

type runFunc = func(*service, context.Context) error

// A feature is one use of the library, as its guide writes it.
type feature struct {
	run    runFunc
	units  int  // The number of partitions, shards or locks that report progress all the time.
	shared bool // Every replica gets work.
}

var features = map[string]feature{
	"cassandra-leader": {run: onCassandra(leadWithFence), units: 1},
	"cassandra-lock":   {run: onCassandra(contend), units: 1, shared: true},
	"cassandra-job":    {run: onCassandra(runJob)},
	"cassandra-shards": {run: onCassandra(shardsWithJournal), units: partitions, shared: true},
	"capped-shards":    {run: onCassandra(holdOneShard)},
	"cassandra-sink":   {run: onCassandra(sinkToCassandra), units: partitions, shared: true},
	"queue-leader":     {run: onKafka(0, leadWithTransactions), units: 1},
	"queue-lock":       {run: onKafka(0, contend), units: 1, shared: true},
	"queue-job":        {run: onKafka(0, runJob)},
	"slots-leader":     {run: onKafka(partitions, leadWithTransactions), units: 1},
	"slots-lock":       {run: onKafka(partitions, contend), units: 1},
	"kafka-shards":     {run: shardsWithTransactions, units: partitions, shared: true},
	"work":             {run: copyBatches, units: partitions, shared: true},
	"slow-handle":      {run: handleSlowly, units: partitions, shared: true},
	"state":            {run: keepState, units: partitions, shared: true},
	"sql-sink":         {run: sinkToSQL, units: partitions, shared: true},
	"outbox":           {run: onKafka(0, relayOutbox), units: 1},
}

func onCassandra(run func(*service, context.Context, *cassandra.Client) error) runFunc {
	return func(s *service, ctx context.Context) error {
		client, err := s.openCassandra(ctx)
		if err != nil {
			return err
		}
		defer s.shutDown(client.Close)
		return run(s, ctx, client)
	}
}

func onKafka(slots int, run func(*service, context.Context, *kafka.Client) error) runFunc {
	return func(s *service, ctx context.Context) error {
		cfg := s.kafkaConfig()
		cfg.Slots = slots
		client, err := kafka.Open(ctx, cfg, s.brokers())
		if err != nil {
			return err
		}
		defer s.shutDown(client.Close)
		return run(s, ctx, client)
	}
}

type writeFunc func(context.Context) (fence.Verdict, error)

// A takeOverFunc takes over a fence, and returns a write to it.
type takeOverFunc func(context.Context, *ownership.Tenure) (writeFunc, error)

func (s *service) lead(ctx context.Context, own ownership.Ownership, takeOver takeOverFunc) error {
	return ownership.Run(ctx, own, s.feature, func(ctx context.Context, t *ownership.Tenure) error {
		write, err := takeOver(ctx, t)
		if err != nil {
			return err
		}
		for {
			if _, err := write(ctx); err != nil {
				return err
			}
			s.worked(0)
			time.Sleep(pause) // Work that does not watch ctx.
			s.awaitRepair()
		}
	})
}

func leadWithFence(s *service, ctx context.Context, client *cassandra.Client) error {
	f, err := client.Fence(ctx, "progress")
	if err != nil {
		return err
	}
	return s.lead(ctx, client, func(ctx context.Context, t *ownership.Tenure) (writeFunc, error) {
		w, err := f.TakeOver(ctx, t, s.feature)
		insert := cassandra.CQL("INSERT INTO progress (name, entry) VALUES (?, ?)", s.feature, 1)
		return func(ctx context.Context) (fence.Verdict, error) { return w.Write(ctx, insert) }, err
	})
}

func leadWithTransactions(s *service, ctx context.Context, client *kafka.Client) error {
	return s.lead(ctx, client, func(ctx context.Context, t *ownership.Tenure) (writeFunc, error) {
		w, err := client.TakeOver(ctx, t)
		return s.produce(w), err
	})
}

func (s *service) produce(w *kafka.Writer) writeFunc {
	return func(ctx context.Context) (fence.Verdict, error) { return w.Write(ctx, &kgo.Record{Topic: s.output()}) }
}

func contend[Client ownership.Ownership](s *service, ctx context.Context, client Client) error {
	for {
		t, err := client.Acquire(ctx, s.feature)
		if err != nil {
			return err
		}
		time.Sleep(pause)
		s.worked(0)
		if err := t.Release(context.WithoutCancel(ctx)); err != nil {
			return err
		}
	}
}

func runJob[Client ownership.Ownership](s *service, ctx context.Context, client Client) error {
	run := func(ctx context.Context, _ *ownership.Tenure, _ time.Time) error {
		if s.broken.Load() {
			return errBroken
		}
		s.worked(0)
		return retry.Sleep(ctx, pause)
	}
	ticks := schedule.Every(s.Timing.RequestTimeout) // A slow machine misses more frequent ones.
	return schedule.Run(ctx, client, schedule.Job{Name: s.feature, Schedule: ticks, Run: run, ShutdownGrace: patience})
}

func insertEntry(name string, entry int64) cassandra.Statement {
	return cassandra.CQL("INSERT INTO ledger (name, entry) VALUES (?, ?)", name, entry)
}

func shardsWithJournal(s *service, ctx context.Context, client *cassandra.Client) error {
	journal, err := client.Journal(ctx, "ledger")
	if err != nil {
		return err
	}
	backend, err := cassandra.Shards(ctx, client.Session(), s.cassandraConfig())
	if err != nil {
		return err
	}
	return s.serveShards(ctx, backend, func(ctx context.Context, t *ownership.Tenure) (writeFunc, error) {
		w, err := journal.TakeOver(ctx, t, t.Resource())
		return func(ctx context.Context) (fence.Verdict, error) { return w.Write(ctx, insertEntry(t.Resource(), 1)) }, err
	})
}

// holdOneShard leaves some shards of its set unowned.
func holdOneShard(s *service, ctx context.Context, client *cassandra.Client) error {
	backend, err := cassandra.Shards(ctx, client.Session(), s.cassandraConfig())
	if err != nil {
		return err
	}
	return shard.Run(ctx, backend, shard.Config{Name: s.feature, Size: partitions, MaxShards: 1}, func(ctx context.Context, n int, _ *ownership.Tenure) error {
		s.worked(n)
		<-ctx.Done()
		return nil
	})
}

func shardsWithTransactions(s *service, ctx context.Context) error {
	backend, err := kafka.Shards(s.kafkaConfig(), s.brokers())
	if err != nil {
		return err
	}
	return s.serveShards(ctx, backend, func(ctx context.Context, t *ownership.Tenure) (writeFunc, error) {
		w, err := kafka.TakeOverShard(ctx, backend, t)
		return s.produce(w), err
	})
}

// serveShards makes a fenced write for each request, and sends requests itself. While the work is broken, shard 0 fails.
func (s *service) serveShards(ctx context.Context, backend shard.Backend, takeOver takeOverFunc) error {
	server := httptest.NewUnstartedServer(nil)
	load := func(ctx context.Context, n int, t *ownership.Tenure) (writeFunc, error) {
		if n == 0 && s.broken.Load() {
			return nil, errBroken
		}
		return takeOver(ctx, t)
	}
	set := shard.Config{Name: s.feature, Size: partitions, Address: server.Listener.Addr().String()}
	member, err := shard.JoinStateful(ctx, backend, set, shard.Lifecycle[writeFunc]{Load: load})
	if err != nil {
		return err
	}
	defer s.shutDown(member.Close)
	routing := shardhttp.Config{Key: func(r *http.Request) string { return r.URL.Path }, Serial: true}
	server.Config.Handler, err = shardhttp.NewHandler(member, routing, func(_ http.ResponseWriter, r *http.Request, write writeFunc) error {
		n := shard.Of(r.URL.Path, partitions)
		if n == 0 && s.broken.Load() {
			return shard.ErrReload
		}
		_, err := write(r.Context())
		if err == nil {
			s.worked(n)
		}
		return err
	})
	if err != nil {
		return err
	}
	server.Start()
	defer server.Close()
	defer s.shutDown(member.Drain)
	return s.sendRequests(ctx, backend)
}

func (s *service) sendRequests(ctx context.Context, backend shard.Backend) error {
	router, err := shard.AwaitRouter(ctx, backend, s.feature)
	if err != nil {
		return err
	}
	defer s.shutDown(router.Close)
	for n := 0; retry.Sleep(ctx, pause) == nil; n++ {
		key := fmt.Sprint("/", n)
		route, ok := router.Lookup(router.ShardOf(key))
		if !ok {
			continue
		}
		// The route can be out of date. The owner reports the requests that succeed.
		if response, err := http.Get("http://" + route.Address + key); err == nil {
			response.Body.Close()
		}
	}
	return nil
}

// consumerGroup creates the claims topic of a group that reads the input.
func (s *service) consumerGroup(ctx context.Context) (kafka.Config, error) {
	cfg := s.kafkaConfig()
	cfg.Topics = []string{s.input()}
	return cfg, kafka.CreateClaimsTopic(ctx, cfg, s.brokers())
}

func (s *service) runWorker(ctx context.Context, cfg kafka.WorkerConfig) (err error) {
	if cfg.Config, err = s.consumerGroup(ctx); err != nil {
		return err
	}
	worker, err := kafka.NewWorker(ctx, cfg, s.brokers())
	if err != nil {
		return err
	}
	<-ctx.Done()
	s.shutDown(worker.Close)
	return nil
}

func copyBatches(s *service, ctx context.Context) error {
	work := func(ctx context.Context, p *kafka.Partition) error {
		for {
			batch, err := p.Next(ctx)
			if err != nil {
				return err
			}
			if _, err := p.CommitWith(context.WithoutCancel(ctx), batch[len(batch)-1], &kgo.Record{Topic: s.output()}); err != nil {
				return err
			}
			s.worked(int(p.ID()))
		}
	}
	return s.runWorker(ctx, kafka.WorkerConfig{Transactions: &kafka.FenceConfig{}, Work: work})
}

func handleSlowly(s *service, ctx context.Context) error {
	handle := func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		s.worked(int(r.Partition))
		return []*kgo.Record{{Topic: s.output()}}, retry.Sleep(ctx, slowCall)
	}
	return s.runWorker(ctx, kafka.WorkerConfig{Concurrency: 2, Handle: handle})
}

// keepState stores the last value of each key, with a timer that repeats. While the work is broken, its calls wait.
func keepState(s *service, ctx context.Context) error {
	handle := func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		s.awaitRepair()
		if string(r.Value) == badValue {
			return nil, kafka.ErrBadRecord
		}
		kafka.StateOf(ctx).Put(r.Key, r.Value)
		kafka.StateOf(ctx).SetTimer(r.Key, time.Now().Add(5*pause))
		s.worked(int(r.Partition))
		return nil, nil
	}
	onTimer := func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		s.awaitRepair()
		kafka.StateOf(ctx).SetTimer(r.Key, time.Now().Add(5*pause))
		return nil, nil
	}
	return s.runWorker(ctx, kafka.WorkerConfig{StateTopic: s.App + "-changelog", DeadLetterTopic: s.deadLetters(), Handle: handle, OnTimer: onTimer})
}

func sinkToCassandra(s *service, ctx context.Context, client *cassandra.Client) error {
	group, err := s.consumerGroup(ctx)
	if err != nil {
		return err
	}
	cfg := sink.Config{Kafka: group, Client: []kgo.Opt{s.brokers()}, Session: client.Session(), Journal: s.cassandraConfig().JournalConfig("ledger")}
	return sink.Run(ctx, cfg, func(r *kgo.Record) ([]cassandra.Statement, error) {
		s.worked(int(r.Partition))
		return []cassandra.Statement{insertEntry(fmt.Sprint(r.Partition), r.Offset)}, nil
	})
}

// sinkToSQL fills the outbox.
func sinkToSQL(s *service, ctx context.Context) error {
	db, err := sql.Open("pgx", s.Database)
	if err != nil {
		return err
	}
	defer db.Close()
	if err := sqlfence.CreateSchema(ctx, db, sqlfence.PostgreSQL); err != nil {
		return err
	}
	f, err := sqlfence.New(ctx, db, sqlfence.Config{Dialect: sqlfence.PostgreSQL, Timeout: s.Timing.RequestTimeout, Hooks: s.hooks})
	if err != nil {
		return err
	}
	group, err := s.consumerGroup(ctx)
	if err != nil {
		return err
	}
	cfg := sqlsink.Config{Kafka: group, Client: []kgo.Opt{s.brokers()}, Fence: f}
	return sqlsink.Run(ctx, cfg, func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
		partition := int(records[0].Partition)
		s.worked(partition)
		return outbox.Add(ctx, tx, fmt.Sprint(partition), nil)
	})
}

func relayOutbox(s *service, ctx context.Context, client *kafka.Client) error {
	db, err := sql.Open("pgx", s.Database)
	if err != nil {
		return err
	}
	defer db.Close()
	var relay sync.WaitGroup
	defer relay.Wait()
	relay.Go(func() { s.checkEnd(ctx, outbox.Relay{DB: db, Kafka: client, Topic: s.output()}.Run(ctx)) })
	for last, batch := 0, 0; retry.Sleep(ctx, pause) == nil; last = batch {
		if err := db.QueryRow("SELECT number FROM outbox_batch").Scan(&batch); err != nil {
			return err
		}
		if last > 0 && batch > last {
			s.worked(0)
		}
	}
	return nil
}
