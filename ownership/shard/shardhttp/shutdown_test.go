package shardhttp_test

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/lease/storetest/faults"
)

// drainUnderLoad drains a member while host gets ten requests a second. It returns the time of Drain, and the number of requests that
// reached the member afterwards. Each of those could meet a closing connection, and fail with 502.
func (w *world) drainUnderLoad(member *node, host string) (took time.Duration, late int64) {
	var received atomic.Int64
	w.listen("owner", http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		received.Add(1)
		member.handler.ServeHTTP(rw, r)
	}))
	var requests sync.WaitGroup
	for i := range 200 {
		requests.Go(func() {
			time.Sleep(time.Duration(i) * 100 * time.Millisecond)
			w.post(host)
		})
	}
	ctx, cancel := context.WithTimeout(w.Context(), 20*time.Second)
	defer cancel()
	began := time.Now()
	testutil.Must(w, member.Drain(ctx))
	took = time.Since(began)
	received.Store(0)
	requests.Wait()
	return took, received.Load()
}

func TestDrainOutlastsStaleRoutes(t *testing.T) {
	for _, slow := range []faults.Op{faults.OpClaim, faults.OpHints} {
		t.Run(string(slow), func(t *testing.T) {
			simulate(t, func(w *world) {
				owner, other := w.pair()
				other.store.Inject(faults.Fault{Op: slow, Times: -1, Mode: faults.SlowAnswer, Delay: 1800 * time.Millisecond})
				if _, late := w.drainUnderLoad(owner, "other"); late > 0 {
					t.Errorf("%d requests were forwarded to the member after its Drain", late)
				}
			})
		})
	}
}

func TestRoutesThatStayStaleDoNotHoldUpADrain(t *testing.T) {
	simulate(t, func(w *world) {
		owner, _ := w.pair()
		w.join("cut").store.Cut()
		if took, _ := w.drainUnderLoad(owner, "cut"); took > 12*time.Second {
			t.Errorf("Drain took %v", took)
		}
	})
}

func TestRequestsOfClientsDoNotHoldUpADrain(t *testing.T) {
	simulate(t, func(w *world) {
		owner, _ := w.pair()
		if took, _ := w.drainUnderLoad(owner, "owner"); took > 3*time.Second {
			t.Errorf("Drain took %v", took)
		}
	})
}
