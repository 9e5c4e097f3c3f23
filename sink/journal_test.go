package sink_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/sink"
)

func addJournal(cfg *sink.Config) {
	cfg.Journal = cassandra.JournalConfig{Keyspace: "app", Tables: []string{"ledger"}, AllowSingleReplica: true}
}

func onlyJournal(cfg *sink.Config) {
	addJournal(cfg)
	cfg.Table = cassandra.FenceConfig{}
}

func (w *world) checkpoint(partition int32) (text string) {
	_ = w.db.Query("SELECT checkpoint FROM app.tenure_journal WHERE journal = ? AND item = 'entry'", fmt.Sprint(w.cfg.Kafka.Group, "/payments/", partition)).Scan(&text)
	return text
}

func TestJournalWritesTablesAndTombstones(t *testing.T) {
	inWorld(t, false, func(w *world) {
		onlyJournal(&w.cfg)
		w.exec("CREATE TABLE app.latest (account text PRIMARY KEY, amount int)")
		w.cfg.Journal.Tables = append(w.cfg.Journal.Tables, "latest")
		for _, kv := range strings.Fields("a=1 b=2 a= b= b=3 c=5 c=4") {
			key, value, _ := strings.Cut(kv, "=")
			w.send(&kgo.Record{Topic: topic, Key: []byte(key), Value: append([]byte(nil), value...)})
		}
		w.run("a", func(context.Context, *sink.State) (sink.Apply, error) {
			return func(r *kgo.Record) ([]cassandra.Statement, error) {
				if r.Value == nil {
					return []cassandra.Statement{cassandra.CQL("DELETE FROM latest WHERE account = ?", r.Key), cassandra.CQL("DELETE FROM ledger WHERE place = ?", r.Key)}, nil
				}
				return []cassandra.Statement{cassandra.CQL("UPDATE latest SET amount = ? WHERE account = ?", amountOf(r), r.Key), cassandra.CQL(insertEntry, r.Key, entryOf(r), amountOf(r))}, nil
			}, nil
		})
		w.sent = map[string]int{"b entry 4": 3, "c entry 5": 5, "c entry 6": 4}
		w.settled()
		if got := fmt.Sprint(must(w.db.Query("SELECT amount FROM app.latest WHERE account IN ('a', 'b', 'c')").Iter().SliceMap())); got != "[map[amount:3] map[amount:4]]" {
			w.t.Error(got)
		}
	})
}

func TestJournalComparesKeysByValue(t *testing.T) {
	inWorld(t, true, func(w *world) {
		onlyJournal(&w.cfg)
		w.cfg.Key = func(r *kgo.Record) []any {
			place := w.place(r)
			return [][]any{{place}, {&place}, {[]byte(place)}, {&place}}[r.Offset%4]
		}
		w.pay(20)
		w.start("a")
		w.settled()
	})
}

// The old owner stops in the middle of a batch: some keys are written, and one write arrives a minute late. Old and new
// processes then share the group.
func TestMigration(t *testing.T) {
	tableLayouts(t, func(w *world) {
		w.pay(6)
		old := w.start("old")
		w.settled()
		late := w.cql.Inject(cqlfake.Fault{Kind: cqlfake.KindBatch, Delay: time.Minute, Times: -1, If: func(r cqlfake.Request) bool {
			return slices.ContainsFunc(r.Statements[0].Values, func(v cqlfake.Value) bool { return string(v.Bytes) == "p0 a1" || string(v.Bytes) == "p0" })
		}})
		w.pay(6)
		w.until("a write is delayed", func() bool { return late.Hits() > 0 })
		old.end()
		late.Remove()
		w.pay(600)
		first := w.start("first", addJournal)
		w.settled()
		w.until("both partitions have moved", func() bool { return w.checkpoint(0) != "" && w.checkpoint(1) != "" })

		straggler := w.start("straggler")
		time.Sleep(time.Minute)
		w.pay(6)
		time.Sleep(10 * time.Second)
		straggler.end()
		if !strings.Contains(fmt.Sprint(straggler.trouble), "set Config.Journal") {
			w.t.Errorf("a process without the journal reported %v", straggler.trouble)
		}
		w.settled()
		first.end()
		w.pay(6)
		w.start("final", onlyJournal)
		w.settled()
	})
}

func TestMigrationOfIdleAndNewPartitions(t *testing.T) {
	for _, ranBefore := range []bool{true, false} {
		tableLayouts(t, func(w *world) {
			w.pay(6)
			if ranBefore {
				old := w.start("old")
				w.settled()
				old.end()
			}
			w.start("new", addJournal)
			w.until("the partition has moved", func() bool {
				return strings.HasPrefix(w.checkpoint(0), "sink/1 offset 6 of payments/0 of 2, topic id ")
			})
			w.settled()
		})
	}
}
