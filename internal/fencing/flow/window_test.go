package flow

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func wantSize(t *testing.T, w *Window, when string, size int, slow bool) {
	t.Helper()
	if w.Size() != size || w.Slow() != slow {
		t.Errorf("%s: size %d and slow %v, want %d and %v", when, w.Size(), w.Slow(), size, slow)
	}
}

func TestWindowFollowsTheRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWindow(time.Second, 0)
		w.Observe(100_000, 100*time.Millisecond)
		wantSize(t, w, "at 1 MB/s", 1_000_000, false)
		w.Observe(50_000, 100*time.Millisecond)
		wantSize(t, w, "with less to send", 1_000_000, false)
		w.Observe(100, time.Minute)
		w.Refuse(100)
		wantSize(t, w, "after an outage with little data", 1_000_000, false)
		w.Observe(1_000_000, 4*time.Second)
		wantSize(t, w, "at 250 kB/s", 250_000, true)
		w.Observe(50_000, 500*time.Millisecond)
		wantSize(t, w, "after a response in time", 250_000, true)
		w.Refuse(1_000_000)
		wantSize(t, w, "after a timeout", 125_000, true)
		time.Sleep(slowMemory)
		w.Observe(125_000, 0)
		wantSize(t, w, "after the link has recovered", maxSize, false)
	})
}

// Brokers that write to an object store answer slowly, whatever the size.
func TestLatencyDoesNotKeepTheWindowSmall(t *testing.T) {
	w := NewWindow(time.Second/2, time.Second)
	for range 30 {
		w.Observe(w.Size(), 800*time.Millisecond)
	}
	wantSize(t, w, "with a fixed latency", maxSize, true)
}

func TestTransferWaitsForRoomButNotForAnOverdueOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWindow(time.Second, 0)
		start := func(bytes int, wantWait time.Duration) *Entry {
			began := time.Now()
			transfer, err := w.Start(t.Context(), bytes)
			testutil.Must(t, err)
			if waited := time.Since(began); waited != wantWait {
				t.Errorf("%d bytes waited %v, want %v", bytes, waited, wantWait)
			}
			return transfer
		}
		large := start(10*initialSize, 0)
		time.AfterFunc(5*time.Second, large.End)
		start(initialSize/2, 5*time.Second)
		start(initialSize/2, 0)
		start(1, 2*time.Second)
	})
}
