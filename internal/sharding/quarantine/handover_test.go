package quarantine

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

const latency = 5 * time.Millisecond

// remoteStore counts its requests, which take some time.
type remoteStore struct {
	hint.Memory
	readErr  error
	requests atomic.Int64
	written  atomic.Int64 // Bytes.
}

func (s *remoteStore) Hints(ctx context.Context, scope string) (map[string]string, error) {
	s.requests.Add(1)
	time.Sleep(latency)
	if s.readErr != nil {
		return nil, s.readErr
	}
	return s.Memory.Hints(ctx, scope)
}

func (s *remoteStore) PutHint(ctx context.Context, h hint.Hint) error {
	s.requests.Add(1)
	s.written.Add(int64(len(h.Value)))
	time.Sleep(latency)
	return s.Memory.PutHint(ctx, h)
}

func startGuard(t *testing.T, store hint.Store) *Guard {
	g := New(ownership.Timing{}.WithDefaults())
	stop := g.Start(Config{Store: store, Self: ownership.NewOwner("a"), Warn: func(error) {}})
	t.Cleanup(func() { stop(context.Background()) })
	return g
}

// timeAdmit admits a shard under token 1.
func timeAdmit(t *testing.T, g *Guard, shard int) time.Duration {
	began := time.Now()
	tenure := ownership.NewDriver(ownership.DriverConfig{Resource: "shard", Token: 1}).Tenure()
	work := Work{Shard: shard, Tenure: tenure, Held: func(Hold) string { return "" }, Report: func(ownership.TroubleEvent) {}}
	if err := g.Admit(t.Context(), work); err != nil {
		t.Error(err)
	}
	return time.Since(began)
}

func TestOrderlyHandoversWaitForNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var store remoteStore
		giver := startGuard(t, &store)
		timeAdmit(t, giver, 0)
		for i := range 5 {
			receiver := startGuard(t, &store)
			preview := receiver.Preview(t.Context())
			if v := preview.newest[0]; v.Crashes != 1 {
				t.Errorf("a crash of owner %d would leave %+v, want one crash", i, v)
			}
			began := time.Now()
			giver.Leave(t.Context(), 0)
			preview.HandedOver(0, 1)
			timeAdmit(t, receiver, 0)
			if took := time.Since(began); took > 0 {
				t.Errorf("handover %d waits for %d requests", i, took/latency)
			}
			time.Sleep(time.Second)
			giver = receiver
		}
	})
}

func TestOtherStartsWaitForTheEvidence(t *testing.T) {
	for name, c := range map[string]struct {
		shown   evidence
		readErr error
		token   ownership.Token
	}{
		"after a crash":     {shown: evidence{Crashes: 2}, token: 1},
		"waiting candidate": {shown: evidence{Crashes: -immunity}, token: 1},
		"excused candidate": {shown: evidence{Crashes: 1, Excused: true}, token: 1},
		"failed read":       {readErr: errors.New("no answer"), token: 1},
		"another tenure":    {token: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := &remoteStore{readErr: c.readErr}
				c.shown.Seq = 1
				c.shown.Expires = expiry(time.Now())
				value := encode(map[int]evidence{0: c.shown})
				testutil.Must(t, store.PutHint(t.Context(), hint.Hint{Key: "giver", Value: value, Version: 1, TTL: time.Hour}))
				g := startGuard(t, store)
				g.Preview(t.Context()).HandedOver(0, c.token)
				if n := timeAdmit(t, g, 0) / latency; n != 2 {
					t.Errorf("the start waits for %d requests, want a read and a write", n)
				}
			})
		})
	}
}

// The guard passes over its entries a fixed number of times for each request, so the requests also bound its work.
func TestManyStartsShareFewRequests(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, c := range []struct {
		size     int
		within   time.Duration
		requests int64
	}{
		{1200, 0, 4},
		{4800, 0, 4},
		{1200, time.Second, 150},
		{4800, time.Second, 150},
	} {
		synctest.Test(t, func(t *testing.T) {
			var store remoteStore
			g := startGuard(t, &store)
			var starts sync.WaitGroup
			for i := range c.size {
				starts.Go(func() {
					time.Sleep(c.within * time.Duration(i) / time.Duration(c.size))
					timeAdmit(t, g, i*743%c.size) // Scattered shards make the longest hints.
				})
			}
			starts.Wait()
			testutil.Figure(t, "%d starts within %v: %d requests, %d bytes", c.size, c.within, store.requests.Load(), store.written.Load())
			if store.requests.Load() > c.requests || store.written.Load() > 250_000 {
				t.Errorf("want at most %d requests and 250 kB", c.requests)
			}
		})
	}
}
