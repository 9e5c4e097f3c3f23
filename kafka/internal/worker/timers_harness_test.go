package worker_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
)

const (
	payWithin = time.Minute
	aDay      = 24 * time.Hour
)

// takeOrders starts an order for the value "order", and ends it for "pay". It ignores other values.
func takeOrders(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
	s := kafka.StateOf(ctx)
	switch value := string(r.Value); {
	case value == "order":
		s.SetTimer(r.Key, r.Timestamp.Add(payWithin))
		s.Put(r.Key, []byte("open"))
	case value == "pay" && s.Get(r.Key) == nil:
		return kafkatest.Text(string(r.Key) + ":late"), nil
	case value == "pay":
		s.Put(r.Key, nil)
		return kafkatest.Text(string(r.Key) + ":paid"), nil
	}
	return nil, nil
}

func cancelOrder(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
	if string(r.Value) != "open" {
		return nil, fmt.Errorf("the timer has the value %q", r.Value)
	}
	kafka.StateOf(ctx).Put(r.Key, nil)
	return kafkatest.Text(string(r.Key) + ":cancelled"), nil
}

func onTimer(f handleFunc) func(*kafka.WorkerConfig) {
	return func(c *kafka.WorkerConfig) { c.OnTimer = f }
}

func (w *world) startOrders(name string, change ...func(*kafka.WorkerConfig)) *testWorker {
	return w.startHandler(name, takeOrders, slices.Insert(change, 0, stateful, onTimer(cancelOrder))...)
}

// aged returns a record for partition 0 from a word of the form key=value.
func aged(topic string, age time.Duration, word string) *kgo.Record {
	key, value, _ := strings.Cut(word, "=")
	return &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value), Timestamp: time.Now().Add(-age)}
}

// ignored returns n records that takeOrders ignores.
func ignored(n int, age time.Duration) []*kgo.Record { return ignoredIn("work", n, age) }

func ignoredIn(topic string, n int, age time.Duration) (records []*kgo.Record) {
	for range n {
		records = append(records, aged(topic, age, "other="))
	}
	return records
}

func (w *world) sendRecords(records ...*kgo.Record) {
	w.T.Helper()
	testutil.Must(w.T, w.Client(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(w.Ctx(), records...).FirstErr())
}

// sendUncommitted returns the function that ends the transaction.
func (w *world) sendUncommitted(r *kgo.Record) func(kgo.TransactionEndTry) {
	cl := w.Client(kgo.TransactionalID("producer"), kgo.TransactionTimeout(10*time.Minute))
	testutil.Must(w.T, cl.BeginTransaction())
	testutil.Must(w.T, cl.ProduceSync(w.Ctx(), r).FirstErr())
	return func(end kgo.TransactionEndTry) { testutil.Must(w.T, cl.EndTransaction(w.Ctx(), end)) }
}

func (o operator) skipTimer(seen *sinkctl.Status) (id string) {
	r := sinkctl.NewRequest(sinkctl.Skip, o.partition, "operator")
	r.From = *seen.Position
	r.TopicID = seen.Position.TopicID
	r.To = seen.Position.Next
	r.Timer = seen.Timer
	testutil.Must(o.w.T, sinkctl.Put(o.w.Ctx(), o.log, r))
	return r.ID
}

func (o operator) awaitTimer() *sinkctl.Status {
	o.w.T.Helper()
	return o.await("the status names a timer", func(s *sinkctl.Status) bool { return s.Timer != "" })
}
