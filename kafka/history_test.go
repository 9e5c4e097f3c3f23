package kafka

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/retry"
)

func TestHistoryWithSlowFetches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		_ = a.acquire("work/0").Release(w.Ctx())
		var delay atomic.Int64
		delay.Store(int64(2500 * time.Millisecond))
		w.Cluster.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.SleepControl(func() { _ = retry.Sleep(t.Context(), time.Duration(delay.Load())) })
			return nil, nil, false
		})
		ctx, cancel := context.WithTimeout(w.Ctx(), time.Minute)
		defer cancel()
		if events, err := a.History(ctx, "work/0"); err != nil || len(events) != 3 {
			t.Errorf("got %v, %v, want three events", events, err)
		}
		delay.Store(int64(time.Hour))
		if events, err := a.History(ctx, "work/0"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, %v, want the context's error", events, err)
		}
	})
}
