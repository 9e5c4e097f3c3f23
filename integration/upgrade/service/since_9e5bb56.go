//go:build !ccf0474

package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gocql/gocql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/upgrade/setting"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/shard"
	"github.com/tenure-go/tenure/sink"
	"github.com/tenure-go/tenure/sqlfence"
	"github.com/tenure-go/tenure/sqlfence/sqlsink"
)

// This file adds shard sets, journals and SQL, which release ccf0474 lacks.
func init() {
	setups = append(setups, service.setupJournalAndSQL)
	verbs["run"] = append(verbs["run"], service.sumInJournal, service.sumInSQL, service.cassandraShards, service.kafkaShards)
	verbs["crash"] = []job{service.crashAfterCommit}
}

func (s service) setupJournalAndSQL(ctx context.Context) error {
	db, err := sql.Open("pgx", s.postgres)
	if err != nil {
		return err
	}
	defer db.Close()
	_, err = db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS totals (name text PRIMARY KEY, total bigint)")
	for _, cql := range []string{
		"CREATE TABLE IF NOT EXISTS " + s.name + ".journal_totals (name text, row int, total bigint, tags map<text, int>, PRIMARY KEY (name, row))",
		cassandra.CreateJournalTable(s.name),
	} {
		err = errors.Join(err, s.db.Query(cql).WithContext(ctx).Exec())
	}
	for _, group := range []string{"journal", "sql"} {
		err = errors.Join(err, kafka.CreateClaimsTopic(ctx, s.group(group, "-out"), s.brokers...))
	}
	return errors.Join(err, sqlfence.CreateSchema(ctx, db, sqlfence.PostgreSQL))
}

func (s service) journal() cassandra.JournalConfig {
	return cassandra.JournalConfig{Keyspace: s.name, AllowSingleReplica: setting.OnOneNode(), Tables: []string{"journal_totals"}}
}

func (s service) sumInJournal(ctx context.Context) error {
	return s.sum(ctx, sink.Config{Kafka: s.group("journal", "-out"), Journal: s.journal()}, "journal_totals")
}

// withFence calls f with a fence on the SQL database.
func (s service) withFence(ctx context.Context, f func(*sqlfence.Fence) error) error {
	db, err := sql.Open("pgx", s.postgres)
	if err != nil {
		return err
	}
	defer db.Close()
	guard, err := sqlfence.New(ctx, db, sqlfence.Config{Dialect: sqlfence.PostgreSQL})
	if err != nil {
		return err
	}
	return f(guard)
}

func (s service) sumInSQL(ctx context.Context) error {
	const add = "INSERT INTO totals VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET total = totals.total + $2"
	apply := func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
		for _, r := range records {
			n, err := strconv.ParseInt(string(r.Value), 10, 64)
			if err != nil {
				return err
			}
			if _, err := tx.ExecContext(ctx, add, string(r.Key), n); err != nil {
				return err
			}
		}
		return nil
	}
	return s.withFence(ctx, func(guard *sqlfence.Fence) error {
		return sqlsink.Run(ctx, sqlsink.Config{Kafka: s.group("sql", "-out"), Client: s.brokers, Fence: guard}, apply)
	})
}

func (s service) cassandraShards(ctx context.Context) error {
	s.cfg.Hooks = hooks("cassandra-shards")
	backend, err := cassandra.Shards(ctx, s.db, s.cfg)
	if err != nil {
		return err
	}
	return s.runShards(ctx, "cassandra", backend)
}

func (s service) kafkaShards(ctx context.Context) error {
	backend, err := kafka.Shards(kafka.Config{Group: s.name, AllowSingleReplica: setting.OnOneNode(), Replicas: setting.Replicas(), Owner: "service", Timing: timing, Hooks: hooks("kafka-shards")}, s.brokers...)
	if err != nil {
		return err
	}
	return s.runShards(ctx, "kafka", backend)
}

// runShards increments a counter behind a SQL fence for each owned shard, and prints its values like tokens. It also prints
// when it finds a route to another process.
func (s service) runShards(ctx context.Context, set string, backend shard.Backend) error {
	cfg := shard.Config{Name: set, Size: 2, Address: fmt.Sprint(os.Getpid())}
	return s.withFence(ctx, func(guard *sqlfence.Fence) error {
		member, err := shard.Join(ctx, backend, cfg, func(ctx context.Context, n int, t *ownership.Tenure) error {
			return countInSQL(ctx, guard, t, fmt.Sprint(set, "-counter/", n))
		})
		if err != nil {
			return err
		}
		for ; ctx.Err() == nil; time.Sleep(300 * time.Millisecond) {
			for n := range cfg.Size {
				err := member.Do(ctx, n, func(context.Context, *ownership.Tenure) error { return nil })
				if other, ok := errors.AsType[*shard.NotOwnerError](err); ok && other.Address != "" {
					fmt.Printf("%s-route/%s/ 0 0\n", set, other.Address)
				}
			}
		}
		return member.Close(context.WithoutCancel(ctx))
	})
}

// countInSQL keeps the count in the checkpoint and in memory, so two owners would print one value twice.
func countInSQL(ctx context.Context, guard *sqlfence.Fence, t *ownership.Tenure, name string) error {
	w, err := guard.TakeOver(ctx, t, name)
	if err != nil {
		return err
	}
	count, _ := strconv.Atoi(w.Checkpoint()) // 0 at first
	for ; ; time.Sleep(300 * time.Millisecond) {
		count++
		sent := time.Now()
		if _, err := w.WriteCheckpoint(ctx, strconv.Itoa(count), func(context.Context, *sql.Tx) error { return nil }); err != nil {
			return err
		}
		fmt.Println(name, count, sent.UnixNano())
	}
}

// exitOnCommit ends the process between the commit of a journal entry and its application.
type exitOnCommit struct{ armed atomic.Bool }

func (e *exitOnCommit) ObserveBatch(_ context.Context, b gocql.ObservedBatch) {
	if e.armed.Load() && b.Err == nil && strings.Contains(strings.Join(b.Statements, " "), "SET checkpoint") {
		os.Exit(0)
	}
}

// crashAfterCommit replays the journal, prints the number of its next entry, and leaves that entry unapplied.
func (s service) crashAfterCommit(ctx context.Context) error {
	var exit exitOnCommit
	cluster := gocql.NewCluster(s.nodes...)
	cluster.BatchObserver = &exit
	db, err := cassandra.Connect(ctx, cluster, s.cfg)
	if err != nil {
		return err
	}
	defer db.Close()
	journal, err := cassandra.NewJournal(ctx, db, s.journal())
	if err != nil {
		return err
	}
	w, err := journal.TakeOverAs(ctx, fence.Stamp{Token: ownership.Token(time.Now().UnixMicro())}, "crash")
	if err != nil {
		return err
	}
	n, _ := strconv.Atoi(w.Checkpoint()) // 0 at first
	n++
	fmt.Println(n)
	exit.armed.Store(true)
	stmts := []cassandra.Statement{
		cassandra.CQL("INSERT INTO journal_totals (name, row, total, tags) VALUES ('crash', ?, ?, ?)", n, n, map[string]int{"entry": n}),
		cassandra.CQL("DELETE FROM journal_totals WHERE name = 'crash' AND row < ?", n),
	}
	for range 4 { // the current version stores the bytes of a large entry outside Paxos
		stmts = append(stmts, cassandra.CQL("DELETE FROM journal_totals WHERE name = ?", strings.Repeat("x", 40_000)))
	}
	_, err = w.WriteCheckpoint(ctx, strconv.Itoa(n), stmts...)
	return errors.Join(errors.New("the commit was not observed"), err)
}
