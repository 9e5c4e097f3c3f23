package sink_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sink"
)

func TestSinkScansOnlyWhileItRuns(t *testing.T) {
	testutil.SkipIfShort(t)
	inWorld(t, false, func(w *world) {
		onlyJournal(&w.cfg)
		var wakes atomic.Int64
		w.cql.Observe(func(r cqlfake.Request) {
			if r.Kind&cqlfake.Statements != 0 && !r.Answered && strings.HasSuffix(r.Statements[0].Text, cqlname.JournalTable+" LIMIT 1") {
				wakes.Add(1)
			}
		})
		w.cfg.Kafka.Owner = "check"
		must(sink.Check(w.ctx(), w.cfg))
		x := w.start("a")
		time.Sleep(16 * time.Minute)
		x.end()
		if wakes.Load() != 1 {
			w.t.Errorf("%d scanners have woken, want that of the running sink", wakes.Load())
		}
		time.Sleep(time.Hour)
		if wakes.Load() > 1 {
			w.t.Error("a sink scans after its end")
		}
	})
}

// It is here because only this package's tests have both Kafka and Cassandra.
func TestKafkaOwnershipFinishesJournalWritesInClose(t *testing.T) {
	for _, slots := range []int{0, 2} {
		inWorld(t, false, func(w *world) {
			onlyJournal(&w.cfg)
			cfg := kafka.Config{Group: "locks", Owner: "a", Slots: slots, Replicas: 1, AllowSingleReplica: true, AllowShortSession: true}
			testutil.Must(w.t, kafka.CreateClaimsTopic(w.ctx(), cfg, w.cfg.Client...))
			if slots > 0 {
				testutil.Must(w.t, kafka.CreateSlotsTopic(w.ctx(), cfg, w.cfg.Client...))
			}
			own := must(kafka.New(w.ctx(), cfg, w.cfg.Client...))
			journal := must(cassandra.NewJournal(w.ctx(), w.cfg.Session, w.cfg.Journal))
			w.cql.Inject(cqlfake.Fault{Kind: cqlfake.KindExecute, Table: "ledger", Answer: cqlfake.NoAnswer, Times: 2,
				If: func(r cqlfake.Request) bool { return strings.HasPrefix(r.Statements[0].Text, "INSERT") }})
			_, err := ownership.WithLock(w.ctx(), own, "order", 0, func(ctx context.Context, t *ownership.Tenure) error {
				writer := must(journal.TakeOver(ctx, t, t.Resource()))
				request, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				_, err := writer.Write(request, cassandra.CQL(insertEntry, "p0", "entry 0", 1))
				return err
			})
			if !errors.Is(err, cassandra.ErrNotVisible) {
				w.t.Error(err)
			}
			testutil.Must(w.t, own.Close(w.ctx()))
			w.cfg.Session.Close()
			if got := w.ledger(); len(got) != 1 {
				w.t.Errorf("%d slots: the ledger is %v", slots, got)
			}
		})
	}
}
