package metrics_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/memory"
)

// seconds returns the sum of all series of a histogram.
func (r recorder) seconds(name string) (sum float64) {
	var data metricdata.ResourceMetrics
	testutil.Must(r.t, r.reader.Collect(r.t.Context(), &data))
	for _, m := range data.ScopeMetrics[0].Metrics {
		if histogram, ok := m.Data.(metricdata.Histogram[float64]); ok && m.Name == "tenure."+name {
			for _, p := range histogram.DataPoints {
				sum += p.Sum
			}
		}
	}
	return sum
}

func TestLockTimesByResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(t)
		client, control, err := memory.NewControlled("a", r.attach)
		testutil.Must(t, err)
		defer client.Close(t.Context())
		own := struct{ ownership.Ownership }{client} // A user's wrapper hides nothing.
		work := func(context.Context, *ownership.Tenure) error {
			time.Sleep(time.Second)
			return nil
		}
		for i := range 200 {
			_, err := ownership.WithLock(t.Context(), own, fmt.Sprint("order/", i), 0, work)
			testutil.Must(t, err)
		}
		series := len(r.series())
		_, _ = ownership.TryWithLock(t.Context(), own, "order/0", work)
		if got := len(r.series()); got != series || series > 100 {
			t.Errorf("%d series have become %d", series, got)
		}
		_, _ = ownership.WithLocks(t.Context(), own, []string{"a", "b"}, 0, func(context.Context, []*ownership.Tenure) error { return control.Lose("b") })
		r.want("lock.wait.duration{result=acquired}", 202)
		r.want("lock.hold.duration{result=ran}", 201)
		r.want("lock.hold.duration{result=ran_in_doubt}", 1)

		_, err = control.TakeOver("busy", "b")
		testutil.Must(t, err)
		_, _ = ownership.TryWithLock(t.Context(), own, "busy", work)
		_, _ = ownership.WithLock(t.Context(), own, "busy", 2*time.Second, work)
		r.want("lock.wait.duration{result=busy}", 2)

		control.Store().Cut()
		defer control.Heal()
		_, _ = ownership.WithLock(t.Context(), own, "free", 3*time.Second, work)
		r.want("lock.wait.duration{result=failed}", 1)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		_, _ = ownership.WithLock(ctx, own, "other", 0, work)
		r.want("lock.wait.duration{result=cancelled}", 1)

		if waited, held := r.seconds("lock.wait.duration"), r.seconds("lock.hold.duration"); waited != 6 || held != 201 {
			t.Errorf("the calls have waited for %v s, and held their locks for %v s", waited, held)
		}
	})
}
