package orders

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

// fakeWork counts what runs. Shipping takes 5 s.
type fakeWork struct{ relays, invoices, shards atomic.Int64 }

func (w *fakeWork) Ship(ctx context.Context, _ *ownership.Tenure, _ string) error {
	time.Sleep(5 * time.Second)
	return ctx.Err()
}

func (w *fakeWork) Invoice(context.Context, *ownership.Tenure, time.Time) error {
	w.invoices.Add(1)
	return nil
}

func (w *fakeWork) Relay(ctx context.Context, _ *ownership.Tenure) error {
	return countUntilDone(ctx, &w.relays)
}

func (w *fakeWork) Expire(ctx context.Context, _ int, _ *ownership.Tenure) error {
	return countUntilDone(ctx, &w.shards)
}

func countUntilDone(ctx context.Context, running *atomic.Int64) error {
	running.Add(1)
	defer running.Add(-1)
	<-ctx.Done()
	return ctx.Err()
}

// start runs a replica, and returns a function that shuts it down as main does.
func start(t *testing.T, store *memory.Store, work Work) (s Service, stop func()) {
	own, err := memory.New("replica", func(c *lease.Config) { c.Store = store })
	if err != nil {
		t.Fatal(err)
	}
	shards, err := memory.Shards(store, "replica")
	if err != nil {
		t.Fatal(err)
	}
	s = Service{Own: own, Shards: shards, Work: work}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		defer own.Close(context.Background())
		if err := s.Run(ctx, func(context.Context) error { return nil }); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(running.Wait)
	return s, func() {
		cancel()
		running.Wait()
	}
}

func ship(s Service, order string) (status int) {
	response := httptest.NewRecorder()
	s.ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/?order="+order, nil))
	return response.Code
}

func TestBusyOrderAndOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // Sleeps take no real time.
		store := memory.NewStore(memory.StoreOptions{})
		link := store.Client("b")
		a, _ := start(t, store.Client("a"), new(fakeWork))
		b, _ := start(t, link, new(fakeWork))
		first := make(chan int)
		go func() { first <- ship(a, "7") }()
		time.Sleep(time.Second)
		if second, first := ship(b, "7"), <-first; first != http.StatusOK || second != http.StatusConflict {
			t.Errorf("the answers are %d and %d", first, second)
		}
		if status := ship(b, "%ff"); status != http.StatusBadRequest {
			t.Errorf("the answer for a bad id is %d", status)
		}
		link.Cut()
		defer link.Heal()
		if status := ship(b, "8"); status != http.StatusServiceUnavailable {
			t.Errorf("the answer in an outage is %d", status)
		}
	})
}

func TestShutdownHandsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.NewStore(memory.StoreOptions{})
		var work fakeWork
		_, stop := start(t, store.Client("a"), &work)
		time.Sleep(time.Second)
		start(t, store.Client("b"), &work)
		time.Sleep(90 * time.Second)
		stop()
		time.Sleep(time.Minute)
		if relays, shards, ticks := work.relays.Load(), work.shards.Load(), work.invoices.Load(); relays != 1 || shards != 16 || ticks != 2 {
			t.Errorf("%d relays and %d shards run, after %d ticks", relays, shards, ticks)
		}
	})
}
