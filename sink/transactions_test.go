package sink_test

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/sink"
)

// transaction sends five payments to partition 0. With the marker they take six offsets.
func (w *world) transaction(end kgo.TransactionEndTry) (records []*kgo.Record) {
	w.t.Helper()
	cl := must(kgo.NewClient(append(w.cfg.Client, kgo.TransactionalID("payer"), kgo.RecordPartitioner(kgo.ManualPartitioner()))...))
	defer cl.Close()
	for range 5 {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte("a0"), Value: []byte("1")})
	}
	if err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(w.ctx(), records...).FirstErr(), cl.EndTransaction(w.ctx(), end)); err != nil {
		w.t.Fatal(err)
	}
	return records
}

func (w *world) expire(before int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, before, -1)
	must(w.admin.DeleteRecords(w.ctx(), offsets))
}

func (w *world) groupOffset() int64 {
	o, _ := must(w.admin.FetchOffsets(w.ctx(), w.cfg.Kafka.Group)).Lookup(topic, 0)
	return o.At
}

func TestAbortedRecords(t *testing.T) {
	layouts(t, func(w *world) {
		w.transaction(kgo.TryAbort)
		w.owe(w.transaction(kgo.TryCommit)...)
		a := w.start("a")
		w.settled()
		a.end()
		w.owe(w.transaction(kgo.TryAbort)...)
		w.start("b", func(c *sink.Config) { c.Client = append(c.Client, kgo.FetchIsolationLevel(kgo.ReadUncommitted())) })
		w.settled()
	})
}

// Expired markers and aborted records are not data loss, whether the sink runs or restarts.
func TestPositionPassesMarkers(t *testing.T) {
	layouts(t, func(w *world) {
		w.owe(w.transaction(kgo.TryCommit)...)
		a := w.start("a")
		w.settled()
		w.expire(6)
		w.owe(w.transaction(kgo.TryCommit)...)
		w.settled()
		w.transaction(kgo.TryAbort)
		time.Sleep(10 * time.Second)
		if stored, group := w.offset(0), w.groupOffset(); stored != 18 || group != 18 {
			w.t.Errorf("stored offset %d, group offset %d; want 18", stored, group)
		}
		a.end()
		w.expire(18)
		w.owe(w.transaction(kgo.TryCommit)...)
		w.start("b")
		w.settled()
	})
}
