package schedule

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/ownership"
)

const (
	// queueAfter is how long a replica waits for another's run before it joins the lock's queue. Most runs end sooner,
	// and each queued replica costs a claim and a release.
	queueAfter = time.Second
	// maxPoll is the longest interval between two reads of the record, while another replica has the lock.
	maxPoll = 2 * time.Second
)

// lock acquires the job's lock. It returns no tenure and no error if the record changes first. It calls waiting before
// it waits for another process.
func (r *runner) lock(ctx context.Context, waiting func()) (*ownership.Tenure, error) {
	if !r.client.Running() {
		try, cancel := context.WithTimeout(ctx, r.backend.Timing.TTL)
		t, err := r.own.TryAcquire(try, r.job.Name)
		cancel()
		busy := errors.Is(err, ownership.ErrHeld) || r.backend.NotAssigned != nil && errors.Is(err, r.backend.NotAssigned)
		if !busy {
			return t, err
		}
	}
	waiting()
	defer func() { r.yield.restart(r.client.Now()) }()
	unchanged, stop := context.WithCancel(ctx)
	revision := r.client.Revision()
	period := r.client.Period()
	var watch sync.WaitGroup
	watch.Go(func() {
		defer stop()
		r.awaitChange(unchanged, revision, period)
	})
	defer watch.Wait()
	defer stop()
	if retry.Sleep(unchanged, min(queueAfter, period/2)) != nil {
		return nil, nil
	}
	t, err := r.own.Acquire(unchanged, r.job.Name)
	if err != nil && unchanged.Err() != nil {
		return nil, nil
	}
	return t, err
}

// awaitChange polls the record until it has another revision or ctx ends. Acquire reports an outage meanwhile.
func (r *runner) awaitChange(ctx context.Context, revision int64, period time.Duration) {
	backoff := retry.Backoff{Min: 50 * time.Millisecond, Max: min(maxPoll, max(period/4, 10*time.Millisecond))}
	for backoff.Wait(ctx) == nil {
		if entry, err := r.client.Peek(ctx); err == nil && entry.Revision != revision {
			return
		}
	}
}
