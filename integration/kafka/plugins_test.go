//go:build linux

package kafka_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/plugin/kotel"
	"github.com/twmb/franz-go/plugin/kprom"
	"github.com/twmb/franz-go/plugin/kslog"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// startForwarder starts a Worker that calls visit and copies each record to a new topic.
func (b *bed) startForwarder(t *testing.T, visit func(context.Context), opts ...kgo.Opt) (w *kafka.Worker, out string) {
	out = unique("out")
	b.createTopic(t, out, 1, 1, nil)
	handle := func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		visit(ctx)
		return []*kgo.Record{{Topic: out, Value: r.Value}}, nil
	}
	cfg := b.cfg
	cfg.Timing = ownership.Timing{}
	w, err := kafka.NewWorker(minute(t), kafka.WorkerConfig{Config: cfg, Handle: handle}, slices.Concat(b.opts, opts)...)
	testutil.Must(t, err)
	t.Cleanup(func() { _ = w.Close(context.Background()) })
	return w, out
}

func TestOneTraceRunsThroughHandle(t *testing.T) {
	t.Parallel()
	b := newBed(t, 1)
	spans := tracetest.NewSpanRecorder()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
	tracer := kotel.NewTracer(kotel.TracerProvider(provider), kotel.TracerPropagator(propagation.TraceContext{}))
	hooks := kgo.WithHooks(kotel.NewKotel(kotel.WithTracer(tracer), kotel.WithMeter(kotel.NewMeter())).Hooks()...)
	w, out := b.startForwarder(t, func(ctx context.Context) {
		_, span := provider.Tracer("test").Start(ctx, "handle")
		span.End()
	}, hooks)

	producer := b.client(t, hooks, kgo.TransactionalID(unique("producer"))) // Its marker must get no span.
	testutil.Must(t, producer.BeginTransaction())
	testutil.Must(t, producer.ProduceSync(minute(t), &kgo.Record{Topic: b.topic()}).FirstErr())
	testutil.Must(t, producer.EndTransaction(minute(t), kgo.TryCommit))
	consumer := b.client(t, hooks, kgo.ConsumeTopics(out), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	testutil.Must(t, consumer.PollFetches(minute(t)).Err())
	testutil.Must(t, w.Close(minute(t)))

	var names []string
	for _, span := range spans.Started() {
		names = append(names, span.Name())
		if span.SpanContext().TraceID() != spans.Started()[0].SpanContext().TraceID() || span.EndTime().IsZero() {
			t.Errorf("span %q is in another trace, or has not ended", span.Name())
		}
	}
	if want := []string{b.topic() + " publish", b.topic() + " receive", "handle", out + " publish", out + " receive"}; !slices.Equal(names, want) {
		t.Errorf("the spans are %q, want %q", names, want)
	}
}

type lockedBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedBuffer) Write(data []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(data)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func scrape(metrics *kprom.Metrics) string {
	response := httptest.NewRecorder()
	metrics.Handler().ServeHTTP(response, httptest.NewRequest("GET", "/", nil))
	return response.Body.String()
}

func TestPluginsDescribeOnlyTheUsersRecords(t *testing.T) {
	testutil.FullOnly(t)
	t.Parallel()
	for _, ownClient := range []bool{false, true} {
		b := newBed(t, 1)
		metrics := kprom.NewMetrics("app", kprom.FetchAndProduceDetail(kprom.ByTopic, kprom.Records))
		var log lockedBuffer
		plugins := []kgo.Opt{kgo.WithHooks(metrics), kgo.WithLogger(kslog.New(slog.New(slog.NewTextHandler(&log, nil))))}
		if ownClient {
			b.client(t, plugins...)
		}
		w, out := b.startForwarder(t, func(context.Context) {}, plugins...)

		// Other users of the same options come and go.
		opts := slices.Concat(b.opts, plugins)
		report, err := kafka.Inspect(minute(t), b.cfg, opts...)
		testutil.Must(t, errors.Join(report.Err(), err))
		observer, err := kafka.NewObserver(minute(t), b.cfg, opts...)
		testutil.Must(t, err)
		testutil.Must(t, observer.Close(minute(t)))
		locks, err := kafka.Open(minute(t), kafka.Config{Group: unique("locks"), Owner: "owner", AllowSingleReplica: true}, opts...)
		testutil.Must(t, err)
		testutil.Must(t, locks.Close(minute(t)))

		testutil.Must(t, b.client(t).ProduceSync(minute(t), &kgo.Record{Topic: b.topic()}).FirstErr())
		for _, series := range []string{`app_fetch_records_total{topic="` + b.topic(), `app_produce_records_total{topic="` + out} {
			testutil.Until(t, time.Minute, series, func() bool { return strings.Contains(scrape(metrics), series) })
		}
		for line := range strings.Lines(scrape(metrics) + log.String()) {
			if strings.Contains(line, "-claims") && !strings.Contains(line, "level=WARN") {
				t.Errorf("a plugin describes the claims topic: %s", line)
			}
		}
		testutil.Must(t, w.Close(minute(t)))
		if registered := scrape(metrics) != ""; registered != ownClient {
			t.Errorf("the metrics are registered: %v; the user has a client: %v", registered, ownClient)
		}
	}
}
