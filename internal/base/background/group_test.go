package background

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestCloseWaitsForWorkUntilItsContextEnds(t *testing.T) {
	for work, want := range map[time.Duration]time.Duration{time.Second: time.Second, time.Hour: time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			var g Group
			var stopped atomic.Bool
			ctx, end := g.Start(t.Context())
			go func() {
				defer end()
				defer stopped.Store(true)
				select {
				case <-ctx.Done():
				case <-time.After(work):
				}
			}()
			limit, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			began := time.Now()
			if g.Close(limit); time.Since(began) != want || !stopped.Load() {
				t.Errorf("Close took %v, want %v; stopped: %v", time.Since(began), want, stopped.Load())
			}
			late, end := g.Start(t.Context())
			if late.Err() == nil {
				t.Error("work can start after Close")
			}
			end()
		})
	}
}

func TestCloseCancelsRepeatedWorkAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Group
		var calls atomic.Int64
		g.Repeat(func() time.Duration { return time.Minute }, func(ctx context.Context) bool {
			if calls.Add(1) == 3 {
				<-ctx.Done()
			}
			return true
		})
		time.Sleep(time.Hour)
		g.Close(t.Context())
		time.Sleep(time.Hour)
		if calls.Load() != 3 {
			t.Errorf("%d calls, want 3", calls.Load())
		}
	})
}
