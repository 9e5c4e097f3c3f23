package sink_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/sink"
)

// Each text needs its own PREPARE, and together they exceed the driver's cache.
func TestBacklogOfDifferentTexts(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, layout := range map[string]func(*sink.Config){"journal": onlyJournal, "colocated": func(*sink.Config) {}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, false, func(w *world) {
				records := make([]*kgo.Record, 2500)
				for i := range records {
					records[i] = &kgo.Record{Topic: topic}
					w.sent[fmt.Sprint("p0 entry ", i)] = 1
				}
				w.send(records...)
				w.cql.Inject(cqlfake.Fault{Kind: cqlfake.Statements | cqlfake.KindPrepare, Times: -1, Delay: time.Millisecond})
				x := w.run("a", func(context.Context, *sink.State) (sink.Apply, error) {
					return func(r *kgo.Record) ([]cassandra.Statement, error) {
						return []cassandra.Statement{cassandra.CQL(fmt.Sprint(insertEntry, " USING TTL ", 10_000+r.Offset), "p0", entryOf(r), 1)}, nil
					}, nil
				}, layout, w.neverReject)
				time.Sleep(15 * time.Second)
				if rows := len(w.ledger()); rows != len(records) || x.reported(context.DeadlineExceeded) > 0 {
					w.t.Errorf("%d rows after 15 s", rows)
				}
			})
		})
	}
}

func TestBatchShrinksAndRecovers(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, answer := range map[string]cqlfake.Answer{"no answer": cqlfake.NoAnswer, "timeout": cqlfake.Timeout} {
		t.Run(name, func(t *testing.T) {
			layouts(t, func(w *world) {
				isLarge := func(r cqlfake.Request) bool { return len(r.Statements) > 20 }
				slow := w.cql.Inject(cqlfake.Fault{Times: -1, Answer: answer, If: isLarge})
				w.pay(120)
				w.start("a", w.neverReject)
				w.settled()
				slow.Remove()
				large := w.cql.Inject(cqlfake.Fault{Times: -1, If: isLarge})
				w.pay(600)
				w.settled()
				if slow.Hits() == 0 || large.Hits() == 0 {
					w.t.Errorf("%d large batches failed and %d succeeded later, want some of each", slow.Hits(), large.Hits())
				}
			})
		})
	}
}
