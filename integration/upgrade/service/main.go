// Command service is the program that the upgrade test builds twice, against a released library and against the
// current one. It must use only that release's API, so a build tag leaves out what the first release lacks.
//
//	service setup|run|crash NAME CASSANDRA_HOSTS KAFKA_BROKERS POSTGRES_URL
//
// It copies topic NAME-in to NAME-out in transactions, sums NAME-out by key into a table, and increments a fenced
// counter under a Cassandra lock. It prints each tenure's resource and token, and stops on SIGTERM.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/upgrade/setting"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sink"
)

type job func(service, context.Context) error

var (
	timing = setting.Timing(6 * time.Second)
	setups = []job{service.setupTablesAndTopics}
	// The jobs of a verb run concurrently.
	verbs = map[string][]job{"setup": {service.setup}, "run": {service.copyRecords, service.sumRecords, service.count, service.lead}}
)

func hooks(job string) ownership.Hooks {
	logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	return ownership.Hooks{tokenPrinter{job}, ownership.NewLogHook(logger.With("job", job))}
}

type tokenPrinter struct{ job string }

func (p tokenPrinter) OnTransition(e ownership.Transition) {
	if e.From == ownership.Acquiring && e.To == ownership.Held {
		fmt.Println(p.job+"/"+e.Tenure.Resource(), e.Tenure.Token(), time.Now().UnixNano())
	}
}

type service struct {
	name     string
	nodes    []string
	postgres string
	cfg      cassandra.Config
	db       *gocql.Session
	brokers  []kgo.Opt
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	s := service{name: os.Args[2], brokers: []kgo.Opt{kgo.SeedBrokers(strings.Split(os.Args[4], ",")...), kgo.FetchIsolationLevel(kgo.ReadCommitted())}}
	s.nodes = strings.Split(os.Args[3], ",")
	s.postgres = os.Args[5]
	s.cfg = cassandra.Config{Keyspace: s.name, AllowSingleReplica: setting.OnOneNode(), Owner: "service", Timing: timing, Hooks: hooks("lock")}
	s.cfg.Replication = map[string]int{"datacenter1": min(3, len(s.nodes))}
	driver := gocql.NewCluster(s.nodes...)
	if os.Args[1] == "setup" {
		driver.Timeout = time.Minute // A schema change on a busy machine can outlast the default.
	}
	var err error
	if s.db, err = cassandra.Connect(ctx, driver, s.cfg); err != nil {
		log.Fatal(err)
	}
	defer s.db.Close()
	jobs := verbs[os.Args[1]]
	done := make(chan error)
	for _, job := range jobs {
		go func() { done <- s.outlastTimeouts(ctx, job) }()
	}
	for range jobs {
		if err := <-done; err != nil && ctx.Err() == nil {
			log.Fatal(err)
		}
	}
}

// outlastTimeouts starts a job again if the servers were too busy for its start.
func (s service) outlastTimeouts(ctx context.Context, job job) error {
	for {
		err := job(s, ctx)
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
		log.Print(err)
	}
}

func (s service) group(job, topic string) kafka.Config {
	return kafka.Config{Group: s.name + "-" + job, AllowSingleReplica: setting.OnOneNode(), Replicas: setting.Replicas(), Topics: []string{s.name + topic}, Owner: "service", Timing: timing, Hooks: hooks(job)}
}

func (s service) setup(ctx context.Context) error {
	for _, step := range setups {
		if err := step(s, ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s service) setupTablesAndTopics(ctx context.Context) error {
	err := cassandra.CreateSchema(ctx, s.db, s.cfg)
	for _, cql := range []string{
		"CREATE TABLE IF NOT EXISTS " + s.name + ".totals (name text, row int, total bigint, PRIMARY KEY (name, row))",
		cassandra.AddColumns(s.name, "totals"), sink.AddColumns(s.name, "totals"), sink.CreateOffsetTable(s.name),
	} {
		err = errors.Join(err, s.db.Query(cql).WithContext(ctx).Exec())
	}
	err = errors.Join(err, kafka.CreateSlotsTopic(ctx, s.election(), s.brokers...), kafka.CreateClaimsTopic(ctx, s.election(), s.brokers...))
	return errors.Join(err, kafka.CreateClaimsTopic(ctx, s.group("copy", "-in"), s.brokers...), kafka.CreateClaimsTopic(ctx, s.group("keyed", "-out"), s.brokers...))
}

func (s service) election() kafka.Config {
	return kafka.Config{Group: s.name + "-election", AllowSingleReplica: setting.OnOneNode(), Replicas: setting.Replicas(), Slots: 1, Owner: "service", Timing: timing, Hooks: hooks("election")}
}

// lead takes part in a leader election on Kafka.
func (s service) lead(ctx context.Context) error {
	own, err := kafka.New(ctx, s.election(), s.brokers...)
	if err != nil {
		return err
	}
	defer own.Close(context.WithoutCancel(ctx))
	stopping := ctx.Done()
	return ownership.Run(ctx, own, "leader", func(ctx context.Context, t *ownership.Tenure) error {
		fmt.Println("elected", t.Token(), time.Now().UnixNano())
		select { // once per tenure, even if it is Suspect for a while
		case <-t.Done():
		case <-stopping:
		}
		return nil
	})
}

func (s service) copyRecords(ctx context.Context) error {
	work := func(ctx context.Context, p *kafka.Partition) error {
		for {
			batch, err := p.Next(ctx)
			if err != nil {
				return err
			}
			var out []*kgo.Record
			for _, r := range batch {
				out = append(out, &kgo.Record{Topic: s.name + "-out", Key: r.Key, Value: r.Value})
			}
			if _, err := p.CommitWith(ctx, batch[len(batch)-1], out...); err != nil {
				return err
			}
		}
	}
	w, err := kafka.NewWorker(ctx, kafka.WorkerConfig{Config: s.group("copy", "-in"), Transactions: &kafka.FenceConfig{}, Work: work}, s.brokers...)
	if err != nil {
		return err
	}
	<-ctx.Done()
	return w.Close(context.WithoutCancel(ctx))
}

func (s service) table() cassandra.FenceConfig {
	return cassandra.FenceConfig{Keyspace: s.name, Table: "totals"}
}

func (s service) selectTotal(table string) string {
	return "SELECT total FROM " + s.name + "." + table + " WHERE name = ? AND row = 0"
}

func (s service) setTotal(table, name string, total int64) cassandra.Statement {
	return cassandra.CQL("UPDATE "+s.name+"."+table+" SET total = ? WHERE name = ? AND row = 0", total, name)
}

func (s service) sumRecords(ctx context.Context) error {
	return s.sum(ctx, sink.Config{Kafka: s.group("keyed", "-out"), Table: s.table()}, "totals")
}

func (s service) sum(ctx context.Context, cfg sink.Config, table string) error {
	cfg.Client = s.brokers
	cfg.Session = s.db
	cfg.Key = func(r *kgo.Record) []any { return []any{string(r.Key)} }
	return sink.RunStateful(ctx, cfg, func(ctx context.Context, state *sink.State) (sink.Apply, error) {
		var total int64
		if err := state.Query(ctx, s.selectTotal(table), state.Key...).Scan(&total); err != nil && !errors.Is(err, gocql.ErrNotFound) {
			return nil, err
		}
		return func(r *kgo.Record) ([]cassandra.Statement, error) {
			n, err := strconv.ParseInt(string(r.Value), 10, 64)
			total += n
			return []cassandra.Statement{s.setTotal(table, string(r.Key), total)}, err
		}, nil
	})
}

// count prints each value that it stores, like a token, so the test sees a lost update as a number that does not rise.
func (s service) count(ctx context.Context) error {
	own, err := cassandra.New(ctx, s.db, s.cfg)
	if err != nil {
		return err
	}
	defer own.Close(context.WithoutCancel(ctx))
	table, err := cassandra.NewFence(ctx, s.db, s.table())
	if err != nil {
		return err
	}
	increment := func(ctx context.Context, t *ownership.Tenure) error {
		w, err := table.TakeOver(ctx, t, "counter")
		if err != nil {
			return err
		}
		var n int64
		if err := w.Query(ctx, s.selectTotal("totals"), "counter").Scan(&n); err != nil && !errors.Is(err, gocql.ErrNotFound) {
			return err
		}
		sent := time.Now()
		if _, err = w.Write(ctx, s.setTotal("totals", "counter", n+1)); err == nil {
			fmt.Println("counter", n+1, sent.UnixNano())
		}
		return err
	}
	for ; ctx.Err() == nil; time.Sleep(300 * time.Millisecond) {
		if err := ownership.Run(ctx, own, "lock", increment); err != nil {
			log.Print(err)
		}
	}
	return nil
}
