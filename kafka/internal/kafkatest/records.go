package kafkatest

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// Text returns a record for the topic "out" with each value.
func Text(values ...string) (records []*kgo.Record) {
	for _, v := range values {
		records = append(records, &kgo.Record{Topic: "out", Value: []byte(v)})
	}
	return records
}

// CommittedRecords returns the records of a topic in order.
func (w *World) CommittedRecords(topic string) (records []*kgo.Record) {
	// The client's first fetch can omit partitions. It must end in time for a second fetch to read them.
	shortWait := kgo.FetchMaxWait(250 * time.Millisecond)
	cl, err := kgo.NewClient(append(w.Opts(w.Net.DialContext), kgo.ConsumeTopics(topic), shortWait, kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	testutil.Must(w.T, err)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(w.Ctx(), time.Second)
	defer cancel()
	for ctx.Err() == nil {
		records = append(records, cl.PollFetches(ctx).Records()...)
	}
	return records
}

// CopyPair is a handler whose output is key=value.
func CopyPair(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
	return Text(string(r.Key) + "=" + string(r.Value)), nil
}

// Send produces words of the form key=value, with rising timestamps.
func (w *World) Send(topic string, partition int32, words string) {
	w.T.Helper()
	var records []*kgo.Record
	for word := range strings.FieldsSeq(words) {
		key, value, _ := strings.Cut(word, "=")
		r := &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value), Timestamp: time.Now()}
		if key != "" {
			r.Key = []byte(key)
		}
		records = append(records, r)
		time.Sleep(time.Millisecond)
	}
	cl, err := kgo.NewClient(append(w.Opts(w.Dial), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	testutil.Must(w.T, err)
	defer cl.Close()
	testutil.Must(w.T, cl.ProduceSync(w.Ctx(), records...).FirstErr())
}

// Produce writes n records to each partition of the work topic, "partition/number".
func (w *World) Produce(partitions, from, n int) {
	w.T.Helper()
	cl, err := kgo.NewClient(append(w.Opts(w.Net.DialContext), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		w.T.Fatal(err)
	}
	defer cl.Close()
	var records []*kgo.Record
	for p := range partitions {
		for i := range n {
			records = append(records, &kgo.Record{Topic: "work", Partition: int32(p), Value: fmt.Append(nil, p, "/", from+i)})
		}
	}
	if err := cl.ProduceSync(w.Ctx(), records...).FirstErr(); err != nil {
		w.T.Fatal(err)
	}
}
