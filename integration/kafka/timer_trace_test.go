//go:build linux

package kafka_test

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/plugin/kotel"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/workertest"
	"github.com/tenure-go/tenure/ownership"
)

// A reminder is the value of a key in the state.
type reminder struct {
	Order []byte
	Trace propagation.MapCarrier
}

// Reminders repeats each order in the topic reminders after a delay, in the order's trace.
func Reminders(group kafka.Config, delay time.Duration) kafka.WorkerConfig {
	var propagator propagation.TraceContext
	cfg := kafka.WorkerConfig{Config: group, StateTopic: "reminders-state"}
	cfg.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		stored := reminder{Order: r.Value, Trace: propagation.MapCarrier{}}
		propagator.Inject(ctx, stored.Trace) // kotel has put the record's span into ctx.
		value, err := json.Marshal(stored)
		if err != nil {
			return nil, err
		}
		state := kafka.StateOf(ctx)
		state.Put(r.Key, value)
		state.SetTimer(r.Key, time.Now().Add(delay))
		return nil, nil
	}
	cfg.OnTimer = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		var stored reminder
		if err := json.Unmarshal(r.Value, &stored); err != nil {
			return nil, err
		}
		kafka.StateOf(ctx).Put(r.Key, nil)
		ctx = propagator.Extract(ctx, stored.Trace) // Spans that start from ctx now belong to the order's trace.
		return []*kgo.Record{{Topic: "reminders", Key: r.Key, Value: stored.Order, Context: ctx}}, nil
	}
	return cfg
}

// The first Worker only stores the trace, so the second can have it only from the changelog.
func TestTimerContinuesAStoredTraceAfterADeploy(t *testing.T) {
	t.Parallel()
	b := newBed(t, 1)
	out := unique("reminders")
	b.createTopic(t, out, 1, 1, nil)
	provider := sdktrace.NewTracerProvider()
	hooks := kgo.WithHooks(kotel.NewTracer(kotel.TracerProvider(provider), kotel.TracerPropagator(propagation.TraceContext{})))
	cfg := Reminders(b.cfg, time.Millisecond)
	cfg.Timing = ownership.Timing{}
	cfg.StateTopic = unique("state")
	remind := cfg.OnTimer
	start := func(onTimer func(context.Context, *kgo.Record) ([]*kgo.Record, error)) *kafka.Worker {
		cfg.OnTimer = onTimer
		w, err := kafka.NewWorker(minute(t), cfg, slices.Concat(b.opts, []kgo.Opt{hooks})...)
		testutil.Must(t, err)
		t.Cleanup(func() { _ = w.Close(context.Background()) })
		return w
	}

	var isStored atomic.Bool
	first := start(func(context.Context, *kgo.Record) ([]*kgo.Record, error) {
		isStored.Store(true)
		return nil, kafka.ErrRetry
	})
	ctx, span := provider.Tracer("test").Start(minute(t), "order")
	span.End()
	testutil.Must(t, b.client(t, hooks).ProduceSync(ctx, &kgo.Record{Topic: b.topic(), Key: []byte("17")}).FirstErr())
	testutil.Until(t, 3*time.Minute, "the timer is due", isStored.Load)
	testutil.Must(t, first.Close(minute(t)))

	start(func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		output, err := remind(ctx, r)
		for _, reminder := range output {
			reminder.Topic = out
		}
		return output, err
	})
	waiting, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	fetches := b.client(t, kgo.ConsumeTopics(out), kgo.FetchIsolationLevel(kgo.ReadCommitted())).PollFetches(waiting)
	testutil.Must(t, fetches.Err())
	parent := kotel.NewRecordCarrier(fetches.Records()[0]).Get("traceparent")
	if want := span.SpanContext().TraceID().String(); !strings.Contains(parent, want) {
		t.Errorf("the reminder's traceparent is %q, want the trace %s", parent, want)
	}
}

func TestTimerContinuesAStoredTraceOnTheDriver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var propagator propagation.TraceContext
		const parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
		ctx := propagator.Extract(t.Context(), propagation.MapCarrier{"traceparent": parent})
		driver := workertest.New(t, Reminders(kafka.Config{Group: "shop", Topics: []string{"orders"}, Owner: "test"}, 24*time.Hour))
		driver.Send(&kgo.Record{Topic: "orders", Key: []byte("17"), Context: ctx})
		driver.Advance(25 * time.Hour)
		got := propagation.MapCarrier{}
		propagator.Inject(driver.Output("reminders")[0].Context, got)
		if got["traceparent"] != parent {
			t.Errorf("the reminder has the trace %v", got)
		}
	})
}
