package manual

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/examples/streams"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// counter returns a Worker that counts its input in its state. It writes each value together with the count.
func counter(b kafkaBackend, input, output *topic) kafka.WorkerConfig {
	handle := func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		state := kafka.StateOf(ctx)
		count, _ := strconv.Atoi(string(state.Get(r.Key))) // A new key has the count 0.
		count++
		state.Put(r.Key, []byte(strconv.Itoa(count)))
		return []*kgo.Record{output.record(fmt.Sprintf("%s=%d", r.Value, count))}, nil
	}
	return kafka.WorkerConfig{Config: b.group(input), StateTopic: b.config.Group + "-state", Handle: handle}
}

// counted returns the output of counter for the input numbers(1, last).
func counted(last int) (output []string) {
	for _, n := range numbers(1, last) {
		output = append(output, n+"="+n)
	}
	return output
}

// A Worker is cut off while it commits. Its commit reaches the broker after a successor has handled the same records.
func TestWorkerOutputAppearsOnce(t *testing.T) {
	t.Parallel()
	b := newKafka(t, expiring)
	input := b.newTopic(t)
	output := b.newTopic(t)
	proxy := b.proxy(t)
	b.startWorker(t, counter(b, input, output), proxy)
	input.send(numbers(1, 5)...)
	output.want(counted(5)...)

	commits := proxy.Add(faultproxy.Rule{Ops: "EndTxn", Fate: faultproxy.Late, Reply: faultproxy.Drop, Times: -1})
	input.send(numbers(6, 10)...)
	late, err := commits.Next(patient(t))
	testutil.Must(t, err)
	cut := proxy.Add(faultproxy.Rule{Ops: "*", Fate: faultproxy.Withhold, Reply: faultproxy.Cut, Times: -1})
	b.startWorker(t, counter(b, input, output), nil)
	output.want(counted(10)...)

	late.Release()
	seen, err := late.Wait(patient(t))
	if err != nil || seen.Response == nil {
		t.Fatalf("the late commit did not reach the broker: %+v, %v", seen, err)
	}
	commits.Remove()
	cut.Remove()
	input.send(numbers(11, 15)...)
	output.want(counted(15)...)
}

// docs/guides/worker.md
func TestWorkerSendsABadRecordToTheDeadLetters(t *testing.T) {
	t.Parallel()
	b := newKafka(t, lasting)
	payments := b.newTopic(t)
	receipts := b.newTopic(t)
	dead := b.newTopic(t)
	issueReceipt := func(_ context.Context, payment *kgo.Record) ([]*kgo.Record, error) {
		amount, err := strconv.Atoi(string(payment.Value))
		if err != nil {
			return nil, fmt.Errorf("%w: %w", kafka.ErrBadRecord, err)
		}
		return []*kgo.Record{receipts.record(fmt.Sprint("received ", amount))}, nil
	}
	b.startWorker(t, kafka.WorkerConfig{Config: b.group(payments), Handle: issueReceipt, DeadLetterTopic: dead.name}, nil)
	payments.send("50", "ten", "20")
	receipts.want("received 50", "received 20")
	dead.want("ten")
}

// docs/guides/state.md
func TestStateOutlastsARestart(t *testing.T) {
	t.Parallel()
	b := newKafka(t, lasting)
	input := b.newTopic(t)
	output := b.newTopic(t)
	worker := b.startWorker(t, counter(b, input, output), nil)
	input.send(numbers(1, 3)...)
	output.want(counted(3)...)
	testutil.Must(t, worker.Close(patient(t)))

	b.startWorker(t, counter(b, input, output), nil)
	input.send(numbers(4, 6)...)
	output.want(counted(6)...)
}

// docs/guides/timers.md
func TestTimerChangesTheStateThatAReaderServes(t *testing.T) {
	t.Parallel()
	b := newKafka(t, lasting)
	orders := b.newTopic(t)
	results := b.newTopic(t)
	worker := b.startWorker(t, kafka.WorkerConfig{
		Config:     b.group(orders),
		StateTopic: b.config.Group + "-state",
		Handle: func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			state := kafka.StateOf(ctx)
			state.Put(r.Key, r.Value)
			state.SetTimer(r.Key, time.Now().Add(time.Second))
			return []*kgo.Record{results.record("opened")}, nil
		},
		OnTimer: func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			kafka.StateOf(ctx).Put(r.Key, []byte("cancelled"))
			return []*kgo.Record{results.record(string(r.Value) + " is cancelled")}, nil
		},
	}, nil)
	orders.send("order 1")
	results.want("opened", "order 1 is cancelled")

	reads, err := streams.Reads(worker)
	testutil.Must(t, err)
	response := httptest.NewRecorder()
	reads.ServeHTTP(response, httptest.NewRequestWithContext(patient(t), http.MethodGet, "/state/"+recordKey, nil))
	if response.Body.String() != "cancelled" {
		t.Errorf("the read got status %d and %q, want the timer's value", response.Code, response.Body)
	}
}
