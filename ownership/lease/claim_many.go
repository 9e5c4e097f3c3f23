package lease

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/ownership"
)

// TryAcquireMany makes one attempt to acquire each resource. Resources of one bucket are claimed together under
// one token, with one request per Limits.MaxBatch of them. It returns the acquired tenures in the order given, and
// joined errors that cover every other resource, with a *[ownership.HeldError] for each held one. An invalid or
// repeated name fails the call before anything is sent. It ignores the queues of waiters.
func (o *Ownership) TryAcquireMany(ctx context.Context, resources []string) ([]*ownership.Tenure, error) {
	if err := checkMany(resources); err != nil {
		return nil, fmt.Errorf("acquiring: %w", err)
	}
	ctx, leave, err := o.enter(ctx)
	if err != nil {
		return nil, fmt.Errorf("acquiring: %w", err)
	}
	defer leave()

	batches, errs := o.reserveMany(ctx, resources)
	var (
		mu        sync.Mutex
		got       = map[string]*ownership.Tenure{}
		work      sync.WaitGroup
		semaphore = make(chan struct{}, concurrency)
	)
	for bucket, reserved := range batches {
		semaphore <- struct{}{}
		work.Go(func() {
			defer func() { <-semaphore }()
			for batch := range slices.Chunk(reserved, o.limits.MaxBatch) {
				grants, err := o.claim(ctx, bucket, batch, &admission{})
				mu.Lock()
				for _, g := range grants {
					got[g.resource] = g.driver.Tenure()
				}
				if err != nil {
					errs = append(errs, err)
				}
				mu.Unlock()
			}
		})
	}
	work.Wait()
	tenures := make([]*ownership.Tenure, 0, len(got))
	for _, r := range resources {
		if t := got[r]; t != nil {
			tenures = append(tenures, t)
		}
	}
	return tenures, errors.Join(errs...)
}

// concurrency is how many buckets are written at once. It hides the store's latency without overloading it.
const concurrency = 16

func checkMany(resources []string) error {
	var errs []error
	seen := make(map[string]bool, len(resources))
	for _, r := range resources {
		if err := ownership.CheckResource(r); err != nil {
			errs = append(errs, err)
		} else if seen[r] {
			errs = append(errs, ownership.Invalid("resource", fmt.Sprintf("%q", r), "must be given once", "remove the duplicate"))
		}
		seen[r] = true
	}
	return errors.Join(errs...)
}

// reserveMany reserves the available resources and groups them by bucket. It reserves in sorted order, so that
// concurrent calls cannot deadlock.
func (o *Ownership) reserveMany(ctx context.Context, resources []string) (batches map[string][]*reservation, errs []error) {
	if len(resources) > 1 { // one stuck release must not block the other resources
		var cancel context.CancelFunc
		ctx, cancel = ctxutil.WithRequestTimeout(ctx, o.timeout.Next())
		defer cancel()
	}
	batches = map[string][]*reservation{}
	for _, r := range slices.Sorted(slices.Values(resources)) {
		s, err := o.reserve(ctx, r, false)
		if err != nil {
			if g := o.grantOf(r); g != nil && !errors.Is(err, ownership.ErrHeld) {
				err = fmt.Errorf("%w: %w", err, heldHere(g)) // A shard set must not take one unanswered release for an outage.
			}
			errs = append(errs, fmt.Errorf("acquiring %s: %w", r, err))
			continue
		}
		b := o.store.Bucket(r)
		batches[b] = append(batches[b], s)
	}
	return batches, errs
}
