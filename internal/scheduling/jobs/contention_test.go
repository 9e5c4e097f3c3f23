package jobs

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// paxosStore imitates the contention of Paxos v1. A write takes 100 ms. If another one overlaps it, it times out after a second.
type paxosStore struct {
	jobstore.Memory
	running, arrivals atomic.Int64
}

func (*paxosStore) HasMonotonicReads() bool { return true }

func (s *paxosStore) SaveJob(ctx context.Context, name string, next jobstore.Entry) (jobstore.Entry, error) {
	wasAlone := s.running.Add(1) == 1
	arrival := s.arrivals.Add(1)
	time.Sleep(100 * time.Millisecond)
	stayedAlone := s.arrivals.Load() == arrival
	if wasAlone && stayedAlone {
		s.running.Add(-1)
		return s.Memory.SaveJob(ctx, name, next)
	}
	time.Sleep(100 * time.Millisecond)
	s.running.Add(-1)
	time.Sleep(800 * time.Millisecond)
	return jobstore.Entry{}, errors.New("the write has timed out under contention")
}

// A replica whose call fails calls again, as a runner does.
func TestReplicasCreateARecordTogether(t *testing.T) {
	const replicas = 20
	testutil.Bubble(t, func(t *testing.T) {
		store := &paxosStore{}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		var calls sync.WaitGroup
		for range replicas {
			h := newHost(t, store, func() time.Time { return midnight })
			calls.Go(func() {
				for ctx.Err() == nil {
					if errors.Join(h.Load(ctx), h.Register(ctx)) == nil {
						return
					}
				}
				t.Error("a replica has not registered the job")
			})
		}
		calls.Wait()
		if writes := store.arrivals.Load(); writes > 10*replicas {
			t.Errorf("the replicas have sent %d writes", writes)
		}
	})
}
