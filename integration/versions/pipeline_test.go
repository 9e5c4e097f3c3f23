//go:build linux

package versions_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/sink"
)

// testPipeline copies records with a transactional Worker and stores them with a sink of each layout. All of them are
// restarted halfway. Every delivery inserts its own row, so a duplicate would be visible.
func (s servers) testPipeline(t *testing.T) {
	client, err := kgo.NewClient(s.brokers)
	testutil.Must(t, err)
	defer client.Close()
	created, err := kadm.NewClient(client).CreateTopics(t.Context(), 2, 1, nil, "input", "output")
	testutil.Must(t, errors.Join(err, created.Error()))
	copier, sinks := s.group(t, "copier", "input"), s.createSinks(t)

	var want []int
	for range 2 {
		for range 50 {
			n := len(want)
			want = append(want, n)
			testutil.Must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "input", Key: fmt.Append(nil, n%7), Value: fmt.Append(nil, n)}).FirstErr())
		}
		worker, err := kafka.NewWorker(t.Context(), kafka.WorkerConfig{Config: copier, Transactions: &kafka.FenceConfig{}, Work: copyRecords}, s.brokers)
		testutil.Must(t, err)
		var running sync.WaitGroup
		for table, cfg := range sinks {
			running.Go(func() {
				if got, err := s.runSink(t.Context(), cfg, table, len(want)); err != nil || !slices.Equal(got, want) {
					t.Errorf("%s holds %v (%v), want each number below %d once", table, got, err, len(want))
				}
			})
		}
		running.Wait()
		testutil.Must(t, worker.Close(t.Context()))
	}
}

func (s servers) group(t *testing.T, name, topic string) kafka.Config {
	cfg := kafka.Config{Group: name, Topics: []string{topic}, Owner: name, Replicas: 1, AllowSingleReplica: true}
	testutil.Must(t, kafka.CreateClaimsTopic(t.Context(), cfg, s.brokers))
	return cfg
}

// createSinks returns each layout's configuration by table name.
func (s servers) createSinks(t *testing.T) map[string]sink.Config {
	sinks := map[string]sink.Config{
		"journaled": {Journal: cassandra.JournalConfig{Keyspace: "app", Tables: []string{"journaled"}}},
		"colocated": {Table: cassandra.FenceConfig{Keyspace: "app", Table: "colocated"}},
		"keyed":     {Table: cassandra.FenceConfig{Keyspace: "app", Table: "keyed"}, Key: func(r *kgo.Record) []any { return []any{r.Partition} }},
	}
	schema := []string{cassandra.CreateJournalTable("app"), sink.CreateOffsetTable("app")}
	for table, cfg := range sinks {
		cfg.Kafka, cfg.Client, cfg.Session = s.group(t, table, "output"), []kgo.Opt{s.brokers}, s.db
		sinks[table] = cfg
		schema = append(schema, `CREATE TABLE IF NOT EXISTS app.`+table+` (part int, delivery uuid, n int, PRIMARY KEY (part, delivery))`)
		if table != "journaled" {
			schema = append(schema, cassandra.AddColumns("app", table), sink.AddColumns("app", table))
		}
	}
	for range 2 { // Cassandra 4.0 lacks the IF NOT EXISTS of AddColumns.
		testutil.Must(t, s.client.ChangeSchema(t.Context(), schema...))
	}
	return sinks
}

func copyRecords(ctx context.Context, p *kafka.Partition) error {
	for {
		batch, err := p.Next(ctx)
		if err != nil {
			return err
		}
		var copies []*kgo.Record
		for _, r := range batch {
			copies = append(copies, &kgo.Record{Topic: "output", Key: r.Key, Value: r.Value})
		}
		if _, err := p.CommitWith(context.WithoutCancel(ctx), batch[len(batch)-1], copies...); err != nil {
			return err
		}
	}
}

// runSink runs a sink until its table has the given number of rows, and returns their sorted values.
func (s servers) runSink(ctx context.Context, cfg sink.Config, table string, rows int) ([]int, error) {
	ctx, stop := context.WithTimeout(ctx, 2*time.Minute)
	defer stop()
	stored := func() (values []int, err error) {
		iter := s.db.Query(`SELECT n FROM app.` + table + ` WHERE n >= 0 ALLOW FILTERING`).Iter()
		for n := 0; iter.Scan(&n); {
			values = append(values, n)
		}
		slices.Sort(values)
		return values, iter.Close()
	}
	go func() {
		for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
			if values, _ := stored(); len(values) >= rows {
				stop()
			}
		}
	}()
	err := sink.Run(ctx, cfg, func(r *kgo.Record) ([]cassandra.Statement, error) {
		n, err := strconv.Atoi(string(r.Value))
		return []cassandra.Statement{cassandra.CQL(`INSERT INTO app.`+table+` (part, delivery, n) VALUES (?, ?, ?)`, r.Partition, gocql.TimeUUID(), n)}, err
	})
	if err != nil && !errors.Is(err, context.Canceled) {
		return nil, err
	}
	return stored()
}
