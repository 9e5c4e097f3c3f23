package sink_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sink"
)

// All faults are told at once, of the configuration, the tables and the brokers, before
// anything is consumed.
func TestBadInput(t *testing.T) {
	nothing := func(*kgo.Record) ([]cassandra.Statement, error) { return nil, nil }
	inWorld(t, false, func(w *world) {
		w.exec("CREATE TABLE app.plain (place int, source int, entry text, PRIMARY KEY (place, entry))")
		cfg := w.cfg
		cfg.Table = cassandra.FenceConfig{Keyspace: "app", Table: "plain", Retention: time.Hour, Observe: true}
		cfg.Key = func(*kgo.Record) []any { return nil }
		cfg.Kafka.Topics = []string{"missing"}
		w.exec("DROP TABLE app.tenure_offset")
		err := sink.Run(w.ctx(), cfg, nil)
		for _, want := range []string{
			"apply is nil",
			"Table.Retention is 1h0m0s", "Table.Observe is true", "Key is set: it must not be set together with Partition",
			"AddColumns", "column source of table app.plain is regular int", "sink.AddColumns", "sink.CreateOffsetTable", "missing", "Owner is",
		} {
			if err == nil || !strings.Contains(err.Error(), want) {
				w.t.Errorf("%v\ndoes not say %q", err, want)
			}
		}
		if !errors.Is(err, ownership.ErrInvalid) {
			w.t.Error("it is not called invalid")
		}
		var none context.Context
		for what, err := range map[string]error{
			"ctx":     sink.Run(none, cfg, nothing),
			"load":    sink.RunStateful(w.ctx(), cfg, nil),
			"session": sink.Run(w.ctx(), sink.Config{}, nothing),
		} {
			if !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), what) {
				w.t.Errorf("%s: %v", what, err)
			}
		}
	})
}

// Keys are told apart as the server does it, not by their values in Go: otherwise records of
// one partition of the table are written side by side, and some are taken for done.
func TestKeysByPointer(t *testing.T) {
	inWorld(t, true, func(w *world) {
		var mu sync.Mutex
		taken := map[string]int{}
		w.cql.Observe(func(r cqlfake.Request) {
			if r.Kind == cqlfake.KindPrepare || r.Answered || len(r.Statements) == 0 || !strings.HasPrefix(r.Statements[0].Text, "SELECT "+"source") {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			for _, v := range r.Statements[0].Values {
				if v.Name == "place" {
					taken[string(v.Bytes)]++
				}
			}
		})
		w.pay(20)
		w.start("a", func(cfg *sink.Config) {
			cfg.Key = func(r *kgo.Record) []any {
				place := w.place(r)
				return []any{&place}
			}
		})
		w.settled()
		mu.Lock()
		defer mu.Unlock()
		for place, n := range taken {
			if n > 2 { // of 6 or 7 records each
				w.t.Errorf("%s was taken over %d times by one owner", place, n)
			}
		}
		if len(taken) != 2*accounts {
			w.t.Errorf("%d partitions were taken over, want %d", len(taken), 2*accounts)
		}
	})
}

// Two Kafka partitions cannot share a partition of the table, nor a key two Kafka
// partitions: that is told, and what was written stays right.
func TestSharedPlace(t *testing.T) {
	tableLayouts(t, func(w *world) {
		w.pay(3)
		x := w.start("a", func(cfg *sink.Config) {
			if w.keyed {
				cfg.Key = func(*kgo.Record) []any { return []any{"p0 a0"} }
			} else {
				cfg.Partition = func(string, int32) []any { return []any{"p0"} }
			}
		})
		w.until("it is told", func() bool {
			x.mu.Lock()
			defer x.mu.Unlock()
			told := fmt.Sprint(x.trouble)
			return strings.Contains(told, "belongs to") || strings.Contains(told, "share this fence")
		})
	})
}

// A Load that returns nothing is no fault of the records: none is rejected for it.
func TestLoadReturnsNothing(t *testing.T) {
	layouts(t, func(w *world) {
		w.pay(3)
		nothing := func(context.Context, *sink.State) (sink.Apply, error) { return nil, nil }
		x := w.run("a", nothing, func(cfg *sink.Config) {
			cfg.Reject = func(r *kgo.Record, err error) ([]cassandra.Statement, error) {
				w.t.Errorf("offset %d is rejected: %v", r.Offset, err)
				return nil, nil
			}
		})
		if e := hears[*ownership.InvalidError](x); !strings.Contains(e.Field, "Load") {
			w.t.Error(e)
		}
		x.end()
		w.start("b")
		w.settled()
	})
}

func TestUnsafeKeyspaceIsReported(t *testing.T) {
	layouts(t, func(w *world) {
		w.cfg.Kafka.Owner = "check"
		if report, err := sink.Check(w.ctx(), w.cfg); err != nil || report.Err() != nil {
			w.t.Fatal(report, err)
		}
		w.exec("ALTER KEYSPACE app WITH durable_writes = false")
		if report, err := sink.Check(w.ctx(), w.cfg); err != nil || !strings.Contains(fmt.Sprint(report.Findings), "durable_writes") {
			w.t.Error(report, err)
		}
		a := w.start("a", func(cfg *sink.Config) { cfg.Table.Hooks = nil })
		w.until("Kafka.Hooks hear of it", func() bool {
			a.mu.Lock()
			defer a.mu.Unlock()
			return strings.Contains(fmt.Sprint(a.trouble), "durable_writes")
		})
		w.pay(1)
		w.settled()
	})
}

func TestSingleReplicaFindingNamesTheConfig(t *testing.T) {
	layouts(t, func(w *world) {
		w.cfg.Kafka.Owner, w.cfg.Table.AllowSingleReplica, w.cfg.Journal.AllowSingleReplica = "check", false, false
		want := "FenceConfig.AllowSingleReplica"
		if w.cfg.Journal.Keyspace != "" {
			want = "JournalConfig.AllowSingleReplica"
		}
		if report, err := sink.Check(w.ctx(), w.cfg); !strings.Contains(fmt.Sprint(report.Findings), want) {
			w.t.Error(report, err)
		}
	})
}
