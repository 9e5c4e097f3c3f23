// Package metrics_test reads the metrics through the OpenTelemetry SDK, which the library does not require. It needs no server.
package metrics_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/metrics"
	"github.com/tenure-go/tenure/ownership/shard"
)

var _ ownership.HookLag = (*metrics.Hook)(nil)

type recorder struct {
	*metrics.Hook
	t      testing.TB
	reader *metric.ManualReader
}

func newRecorder(t testing.TB) recorder {
	reader := metric.NewManualReader()
	h, err := metrics.New(metric.NewMeterProvider(metric.WithReader(reader)))
	if err != nil {
		t.Fatal(err)
	}
	return recorder{h, t, reader}
}

func (r recorder) attach(c *lease.Config) { c.Hooks = ownership.Hooks{r.Hook} }

// series returns each series' value, its count for a histogram, or its milliseconds for a gauge of seconds.
func (r recorder) series() map[string]int64 {
	var data metricdata.ResourceMetrics
	if err := r.reader.Collect(r.t.Context(), &data); err != nil {
		r.t.Fatal(err)
	}
	values := map[string]int64{}
	for _, m := range data.ScopeMetrics[0].Metrics {
		var points []metricdata.DataPoint[int64]
		switch d := m.Data.(type) {
		case metricdata.Sum[int64]:
			points = d.DataPoints
		case metricdata.Gauge[int64]:
			points = d.DataPoints
		case metricdata.Gauge[float64]:
			for _, p := range d.DataPoints {
				points = append(points, metricdata.DataPoint[int64]{Attributes: p.Attributes, Value: int64(p.Value * 1000)})
			}
		case metricdata.Histogram[float64]:
			for _, p := range d.DataPoints {
				points = append(points, metricdata.DataPoint[int64]{Attributes: p.Attributes, Value: int64(p.Count)})
			}
		}
		for _, p := range points {
			values[m.Name+"{"+p.Attributes.Encoded(attribute.DefaultEncoder())+"}"] = p.Value
		}
	}
	return values
}

const absent = -1

func (r recorder) want(name string, value int64) {
	r.t.Helper()
	if got, ok := r.series()["tenure."+name]; ok && got != value || !ok && value != absent {
		r.t.Errorf("want %s = %d in %v", name, value, r.series())
	}
}

func TestTenureMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(t)
		own, _ := memory.New("a", r.attach)
		defer own.Close(t.Context())
		tenures, err := own.TryAcquireMany(t.Context(), []string{"orders/0", "orders/1"})
		if err != nil {
			t.Fatal(err)
		}
		r.OnLag(ownership.LagEvent{Group: "g", Topic: "orders", Partition: 0, Lag: 5})
		r.OnLag(ownership.LagEvent{Group: "g", Topic: "orders", Partition: 1, Lag: 7})
		time.Sleep(5 * time.Second)
		r.want("held{}", 2)
		r.want("claim.duration{outcome=applied}", 2)
		r.want("renewal.duration{outcome=applied}", 1)
		r.want("sink.lag{group=g}", 12)
		r.want("transitions{cause=revoked,state=lost}", 0)
		_ = own.Revoke(t.Context(), "orders/0")
		time.Sleep(5 * time.Second)
		r.want("transitions{cause=revoked,state=lost}", 1)
		r.want("sink.lag{group=g}", 7)
		_ = tenures[1].Release(t.Context())
		r.want("transitions{cause=released,state=released}", 1)
		r.want("held{}", 0)
		r.want("sink.lag{group=g}", absent)
	})
}

func TestShardMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(t)
		backend, _ := memory.Shards(memory.NewStore(memory.StoreOptions{}), "a", r.attach)
		m, err := shard.Join(t.Context(), backend, shard.Config{Name: "s", Size: 8, MaxShards: 5}, func(ctx context.Context, _ int, _ *ownership.Tenure) error {
			<-ctx.Done()
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		r.want("shard.unowned{set=s}", 3)
		r.want("shard.imbalance{set=s}", 0)
		_ = m.Close(t.Context())
		r.want("shard.unowned{set=s}", absent)
	})
}

func TestShardsThatDoNotRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(t)
		backend, _ := memory.Shards(memory.NewStore(memory.StoreOptions{}), "a", r.attach)
		var repaired atomic.Bool
		m, err := shard.Join(t.Context(), backend, shard.Config{Name: "s", Size: 8}, func(ctx context.Context, n int, _ *ownership.Tenure) error {
			if n < 2 && !repaired.Load() {
				return errors.New("broken")
			}
			<-ctx.Done()
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		r.want("shard.not_running{set=s,state=failing}", 2)
		r.want("shard.not_running{set=s,state=stalled}", 0)
		repaired.Store(true)
		time.Sleep(2 * time.Minute)
		r.want("shard.not_running{set=s,state=failing}", 0)
		_ = m.Close(t.Context())
		r.want("shard.not_running{set=s,state=failing}", absent)
	})
}

func TestEachStateHasItsCount(t *testing.T) {
	r := newRecorder(t)
	r.OnBalance(shard.BalanceEvent{Set: "s", Owner: ownership.Owner{Name: "a"}, Unowned: 1, Starting: 2, Failing: 3, Stalled: 4})
	r.OnBalance(shard.BalanceEvent{Set: "s", Owner: ownership.Owner{Name: "b"}, Failing: 3})
	for state, n := range map[string]int64{"unowned": 1, "starting": 2, "failing": 3, "stalled": 4} {
		r.want("shard.not_running{set=s,state="+state+"}", n)
	}
}

func TestVerdictMetrics(t *testing.T) {
	r := newRecorder(t)
	for label, e := range map[string]fence.VerdictEvent{
		"accepted": {Verdict: fence.Accepted, Latency: time.Millisecond}, "stale": {Verdict: fence.Stale},
		"would_refuse": {Verdict: fence.Stale, Observed: true}, "expired": {Verdict: fence.NotApplied, Err: ownership.ErrExpired},
		"not_applied": {Verdict: fence.NotApplied, Err: ownership.ErrClosed}, "unknown": {Verdict: 200},
	} {
		r.want("verdicts{verdict="+label+"}", 0)
		r.OnVerdict(e)
		r.want("verdicts{verdict="+label+"}", 1)
	}
	r.want("write.duration{}", 1)
}

func TestLabelsAreBounded(t *testing.T) {
	const maxNames = 100
	r := newRecorder(t)
	for i := range 1000 {
		name := fmt.Sprint("name-", i)
		r.OnUnknown(ownership.UnknownEvent{Op: name, Resource: name})
		r.OnUnknown(ownership.UnknownEvent{Op: name, Resolved: ownership.Applied})
		r.OnTransition(ownership.Transition{To: ownership.Suspect, Cause: errors.New(name)})
		r.OnLag(ownership.LagEvent{Group: name, Topic: name, Lag: 1})
		r.OnBalance(shard.BalanceEvent{Set: name, Failing: 1})
	}
	r.want("unknown_outcomes{operation=other}", 1000)
	r.want("transitions{cause=other,state=suspect}", 1000)
	r.want("sink.lag{group=other}", 1000-maxNames)
	r.want("shard.not_running{set=other,state=failing}", 1)
}

func TestTroubleIsCountedByKind(t *testing.T) {
	r := newRecorder(t)
	for _, kind := range ownership.TroubleKinds() {
		series := fmt.Sprintf("troubles{kind=%s}", kind)
		r.want(series, 0)
		r.OnTrouble(ownership.TroubleEvent{Kind: kind})
		r.want(series, 1)
	}
	r.want("troubles{kind=other}", 0)
	r.OnTrouble(ownership.TroubleEvent{})
	r.OnTrouble(ownership.TroubleEvent{Kind: "of another adapter"})
	r.want("troubles{kind=other}", 2)
}

func TestThrottlesAreCounted(t *testing.T) {
	r := newRecorder(t)
	r.OnTrouble(ownership.TroubleEvent{Err: errors.New("another error")})
	r.OnTrouble(ownership.TroubleEvent{Err: fmt.Errorf("broker 1: %w", ownership.ErrThrottled)})
	r.want("throttles{}", 1)
}

func TestQuarantinedResourceIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(t)
		r.OnTrouble(ownership.TroubleEvent{Resource: "orders/3", Err: ownership.ErrQuarantined})
		time.Sleep(35 * time.Second)
		r.want("quarantined{resource=orders/3}", 1)
		time.Sleep(time.Minute)
		r.want("quarantined{resource=orders/3}", absent)
	})
}

func TestRestoreAndSizeOfState(t *testing.T) {
	r := newRecorder(t)
	r.OnRestore(ownership.RestoreEvent{Group: "g", Resource: "orders/0", Offset: 10, End: 100, Bytes: 300})
	r.OnRestore(ownership.RestoreEvent{Group: "g", Resource: "orders/1", Offset: 50, End: 50, Bytes: 200, Done: true})
	r.OnStateSize(ownership.StateSizeEvent{Group: "g", Resource: "orders/1", Bytes: 400})
	r.want("restore.remaining{group=g}", 90)
	r.want("restore.duration{}", 1)
	r.want("state.bytes{group=g}", 700)
}

func TestUnreadableGroupHasALagButNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(t)
		e := ownership.GroupLagEvent{Group: "g", Lag: 7, Stalled: time.Minute}
		r.OnGroupLag(e)
		r.want("group.stalled{group=g}", 60)
		e.Err = errors.New("no broker responds")
		r.OnGroupLag(e)
		r.want("group.stalled{group=g}", absent)
		r.want("group.lag{group=g}", 7)
		time.Sleep(3 * time.Minute)
		r.want("group.lag{group=g}", absent)
	})
}

func TestLongestTimerDelaysAreReported(t *testing.T) {
	r := newRecorder(t)
	r.OnStateSize(ownership.StateSizeEvent{Group: "g", Resource: "orders/0"})
	r.want("timer.delay{group=g,resource=orders/0}", 0)
	for i := range 101 {
		r.OnStateSize(ownership.StateSizeEvent{Group: "g", Resource: fmt.Sprint("orders/", i), TimerDelay: time.Duration(i) * time.Second})
	}
	r.want("timer.delay{group=g,resource=orders/100}", 100)
	r.want("timer.delay{group=g,resource=orders/0}", absent)
}
