// Package promtext serves the instruments of package metrics in the text format of Prometheus, under the names that
// OpenTelemetry's exporter gives them. It exists because that exporter and the SDK would add their modules
// to the requirements of every user of this module.
package promtext

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
)

// Provider is a [metric.MeterProvider] and an [http.Handler]. It records only the kinds of instrument that package metrics
// uses. Create all instruments before the first request. The zero value is ready to use.
type Provider struct {
	noop.MeterProvider
	families []*family
}

// Meter implements [metric.MeterProvider].
func (p *Provider) Meter(string, ...metric.MeterOption) metric.Meter { return meter{provider: p} }

// ServeHTTP writes the current values.
func (p *Provider) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	var text bytes.Buffer // A slow client must not hold a lock that the hooks need.
	for _, f := range p.families {
		current, err := f.collect(request.Context())
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		current.write(&text)
	}
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	_, _ = text.WriteTo(w) // The client may be gone.
}

type meter struct {
	noop.Meter
	provider *Provider
}

func (m meter) register(kind, name, unit, help string) *family {
	name = strings.ReplaceAll(name, ".", "_")
	if unit == "s" {
		name += "_seconds"
	}
	if kind == "counter" {
		name += "_total"
	}
	f := &family{kind: kind, name: name, help: help, series: map[string]*series{}}
	m.provider.families = append(m.provider.families, f)
	return f
}

func (m meter) Int64Counter(name string, options ...metric.Int64CounterOption) (metric.Int64Counter, error) {
	c := metric.NewInt64CounterConfig(options...)
	return counter{family: m.register("counter", name, c.Unit(), c.Description())}, nil
}

func (m meter) Float64Histogram(name string, options ...metric.Float64HistogramOption) (metric.Float64Histogram, error) {
	c := metric.NewFloat64HistogramConfig(options...)
	f := m.register("histogram", name, c.Unit(), c.Description())
	f.bounds = slices.Concat(c.ExplicitBucketBoundaries(), []float64{math.Inf(1)})
	return histogram{family: f}, nil
}

func (m meter) Int64ObservableGauge(name string, options ...metric.Int64ObservableGaugeOption) (metric.Int64ObservableGauge, error) {
	c := metric.NewInt64ObservableGaugeConfig(options...)
	m.register("gauge", name, c.Unit(), c.Description()).observeIntegers(c.Callbacks())
	return noop.Int64ObservableGauge{}, nil
}

func (m meter) Int64ObservableCounter(name string, options ...metric.Int64ObservableCounterOption) (metric.Int64ObservableCounter, error) {
	c := metric.NewInt64ObservableCounterConfig(options...)
	m.register("counter", name, c.Unit(), c.Description()).observeIntegers(c.Callbacks())
	return noop.Int64ObservableCounter{}, nil
}

func (m meter) Float64ObservableGauge(name string, options ...metric.Float64ObservableGaugeOption) (metric.Float64ObservableGauge, error) {
	c := metric.NewFloat64ObservableGaugeConfig(options...)
	m.register("gauge", name, c.Unit(), c.Description()).observeFloats(c.Callbacks())
	return noop.Float64ObservableGauge{}, nil
}

type counter struct {
	noop.Int64Counter
	family *family
}

func (c counter) Add(_ context.Context, n int64, options ...metric.AddOption) {
	c.family.add(float64(n), metric.NewAddConfig(options).Attributes())
}

type histogram struct {
	noop.Float64Histogram
	family *family
}

func (h histogram) Record(_ context.Context, value float64, options ...metric.RecordOption) {
	h.family.add(value, metric.NewRecordConfig(options).Attributes())
}

type intObserver struct {
	noop.Int64Observer
	family *family
}

func (o intObserver) Observe(n int64, options ...metric.ObserveOption) {
	o.family.add(float64(n), metric.NewObserveConfig(options).Attributes())
}

type floatObserver struct {
	noop.Float64Observer
	family *family
}

func (o floatObserver) Observe(value float64, options ...metric.ObserveOption) {
	o.family.add(value, metric.NewObserveConfig(options).Attributes())
}

// A callback adds the current values of an observable instrument to a family.
type callback func(context.Context, *family) error

func (f *family) observeIntegers(callbacks []metric.Int64Callback) {
	for _, observe := range callbacks {
		f.callbacks = append(f.callbacks, func(ctx context.Context, to *family) error { return observe(ctx, intObserver{family: to}) })
	}
}

func (f *family) observeFloats(callbacks []metric.Float64Callback) {
	for _, observe := range callbacks {
		f.callbacks = append(f.callbacks, func(ctx context.Context, to *family) error { return observe(ctx, floatObserver{family: to}) })
	}
}

// family has the series of one instrument.
type family struct {
	kind, name, help string
	bounds           []float64  // of a histogram; the last is infinite
	callbacks        []callback // of an observable instrument

	mu     sync.Mutex
	series map[string]*series // by the text of their labels
}

type series struct {
	labels  []string // as in name="value"
	sum     float64
	buckets []float64 // the number of values up to each bound
}

var labelEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

func (f *family) add(value float64, attributes attribute.Set) {
	var labels []string
	for _, a := range attributes.ToSlice() {
		labels = append(labels, fmt.Sprintf(`%s="%s"`, a.Key, labelEscapes.Replace(a.Value.AsString())))
	}
	key := strings.Join(labels, ",")
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.series[key]
	if s == nil {
		s = &series{labels: labels, buckets: make([]float64, len(f.bounds))}
		f.series[key] = s
	}
	s.sum += value
	for i, bound := range f.bounds {
		if value <= bound {
			s.buckets[i]++
		}
	}
}

// collect returns f, or for an observable instrument a new family with its current values.
func (f *family) collect(ctx context.Context) (*family, error) {
	if f.callbacks == nil {
		return f, nil
	}
	current := &family{kind: f.kind, name: f.name, help: f.help, series: map[string]*series{}}
	for _, observe := range f.callbacks {
		if err := observe(ctx, current); err != nil {
			return nil, fmt.Errorf("observing %s: %w", f.name, err)
		}
	}
	return current, nil
}

func (f *family) write(text *bytes.Buffer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.series) == 0 {
		return
	}
	fmt.Fprintf(text, "# HELP %s %s\n# TYPE %[1]s %[3]s\n", f.name, f.help, f.kind)
	for _, key := range slices.Sorted(maps.Keys(f.series)) {
		s := f.series[key]
		if f.bounds == nil {
			writeSample(text, f.name, s.labels, s.sum)
			continue
		}
		for i, bound := range f.bounds {
			limit := fmt.Sprintf(`le="%g"`, bound)
			writeSample(text, f.name+"_bucket", slices.Concat(s.labels, []string{limit}), s.buckets[i])
		}
		writeSample(text, f.name+"_sum", s.labels, s.sum)
		writeSample(text, f.name+"_count", s.labels, s.buckets[len(s.buckets)-1])
	}
}

func writeSample(text *bytes.Buffer, name string, labels []string, value float64) {
	if len(labels) > 0 {
		name += "{" + strings.Join(labels, ",") + "}"
	}
	fmt.Fprintln(text, name, strconv.FormatFloat(value, 'f', -1, 64))
}
