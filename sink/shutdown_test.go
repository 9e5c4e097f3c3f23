package sink_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/sink"
)

func TestStopCommitsBatchInFlight(t *testing.T) {
	layouts(t, func(w *world) {
		w.pay(30)
		var loading sync.Map
		a := w.run("a", func(ctx context.Context, s *sink.State) (sink.Apply, error) {
			loading.Store(s.Tenure.Resource(), true)
			<-s.Tenure.Context().Done()
			return w.load(ctx, s)
		})
		for _, resource := range []string{topic + "/0", topic + "/1"} {
			w.until("a batch is in flight", func() bool { _, ok := loading.Load(resource); return ok })
		}
		a.end()
		w.settled()
		if got := w.groupOffset(); got != 30 {
			w.t.Errorf("the group's offset is %d, want 30", got)
		}
	})
}

func TestStopUsesTheWholeDrain(t *testing.T) {
	layouts(t, func(w *world) {
		w.cfg.Kafka.Timing.Drain = time.Minute
		w.pay(30)
		var loading sync.Map
		a := w.run("a", func(ctx context.Context, s *sink.State) (sink.Apply, error) {
			loading.Store(s.Tenure.Resource(), true)
			<-s.Tenure.Context().Done()
			time.Sleep(25 * time.Second)
			return w.load(ctx, s)
		})
		for _, resource := range []string{topic + "/0", topic + "/1"} {
			w.until("a batch is in flight", func() bool { _, ok := loading.Load(resource); return ok })
		}
		a.end()
		if got := w.groupOffset(); got != 30 {
			w.t.Errorf("the group's offset is %d, want 30", got)
		}
	})
}

// Run gives the batch up in time to leave the group, and returns nil.
func TestStopDuringOutage(t *testing.T) {
	layouts(t, func(w *world) {
		w.pay(3)
		a := w.start("a", w.neverReject)
		w.settled()
		outage := w.cql.Inject(cqlfake.Fault{Answer: cqlfake.Timeout, Times: -1})
		w.pay(3)
		w.until("writes fail", func() bool { return outage.Hits() > 3 })
		a.end()
		outage.Remove()
		w.start("b")
		w.settled()
	})
}

func TestIdleSinkCorrectsGroupOffset(t *testing.T) {
	layouts(t, func(w *world) {
		w.pay(100)
		a := w.start("a")
		w.settled()
		a.end()
		var behind kadm.Offsets // as after a crash
		behind.AddOffset(topic, 0, 0, -1)
		must(w.admin.CommitOffsets(w.ctx(), w.cfg.Kafka.Group, behind))
		w.start("b")
		w.until("the lag is 0", func() bool { return w.groupOffset() == 100 })
	})
}

func (w *world) neverReject(cfg *sink.Config) {
	cfg.Reject = func(r *kgo.Record, err error) ([]cassandra.Statement, error) {
		w.t.Errorf("offset %d was rejected: %v", r.Offset, err)
		return nil, nil
	}
}

func TestPositionOutlivesDefaultTTL(t *testing.T) {
	layouts(t, func(w *world) {
		w.exec("ALTER TABLE app.ledger WITH default_time_to_live = 30")
		w.exec("ALTER TABLE app.tenure_journal WITH default_time_to_live = 30")
		w.exec("ALTER TABLE app.tenure_offset WITH default_time_to_live = 30")
		w.pay(3)
		a := w.start("a")
		w.settled()
		a.end()
		time.Sleep(time.Minute)
		if offset, rows := w.offset(0), w.ledger(); offset != 3 || len(rows) > 0 {
			w.t.Errorf("offset %d and rows %v; want 3 and none", offset, rows)
		}
	})
}
