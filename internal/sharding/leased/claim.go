package leased

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// claimConcurrency is how many buckets a member claims at once.
const claimConcurrency = 8

// claimAll claims shards by bucket. It starts no further bucket after an error.
func (m *member) claimAll(ctx context.Context, shards []int) error {
	var claims sync.WaitGroup
	semaphore, failed := make(chan struct{}, claimConcurrency), make(chan error, claimConcurrency)
	for _, group := range m.set.byBucket(shards) {
		if semaphore <- struct{}{}; len(failed) > 0 {
			break
		}
		claims.Go(func() {
			if err := m.claim(ctx, group, m.start); err != nil {
				failed <- err
			}
			<-semaphore
		})
	}
	claims.Wait()
	close(failed)
	return <-failed
}

// claim claims shards of one bucket and starts their work. A shard that is still held is no error: its owner's record can
// expire before its session does.
func (m *member) claim(ctx context.Context, shards []int, start func(*ownership.Tenure)) error {
	ctx, cancel := m.timeout.Requests(ctx, 3)
	defer cancel()
	tenures, err := m.own.TryAcquireMany(ctx, m.set.resources(shards))
	for _, t := range tenures {
		start(t)
	}
	if errors.Is(err, ownership.ErrHeld) {
		return nil
	}
	return err
}

// receive polls the rows of wanted shards for up to limit, and claims those that are released. The polling slows down
// with the time since the shards were first wanted, and with the number of buckets. What a claim and a start
// must read is read meanwhile, while the shards still run.
func (m *member) receive(ctx context.Context, shards []int, since time.Time, limit time.Duration) {
	polling, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var polls sync.WaitGroup
	var preview quarantine.Preview
	previewed := make(chan struct{}) // A wait for a sync.Once would stop virtual time.
	polls.Go(func() {
		defer close(previewed)
		preview = m.health.Quarantine.Preview(ctx)
	})
	start := func(t *ownership.Tenure) {
		<-previewed
		preview.HandedOver(m.set.shard(t.Resource()), t.Token())
		m.start(t)
	}
	polls.Go(func() { m.prepareClaim(ctx, m.set.bucket(shards[0])) })
	buckets := m.set.byBucket(shards)
	for bucket, group := range buckets {
		polls.Go(func() {
			interval := time.Duration(len(buckets)) * max(2*time.Millisecond, time.Since(since)/50)
			for len(group) > 0 && retry.Sleep(polling, interval) == nil {
				group = m.claimReleased(ctx, bucket, group, start)
			}
		})
	}
	polls.Wait()
}

// prepareClaim lets the store make the reads that its next claims need, if it has that method.
func (m *member) prepareClaim(ctx context.Context, bucket string) {
	if store, ok := m.store.(interface{ PrepareClaim(context.Context, string) }); ok {
		ctx, cancel := m.request(ctx)
		defer cancel()
		store.PrepareClaim(ctx, bucket)
	}
}

// claimReleased polls once and returns the shards to poll again. If a claim fails, its shards become unowned, and the
// balancer retries them and reports the error.
func (m *member) claimReleased(ctx context.Context, bucket string, shards []int, start func(*ownership.Tenure)) []int {
	request, cancel := m.request(ctx)
	defer cancel()
	state, err := m.store.Peek(request, bucket, m.set.resources(shards))
	if err != nil {
		return shards
	}
	var released []int
	shards = slices.DeleteFunc(shards, func(shard int) bool {
		free := state.Rows[m.set.resource(shard)].Free()
		if free {
			released = append(released, shard)
		}
		return free
	})
	if len(released) > 0 {
		var polled atomic.Pointer[lease.Bucket]
		polled.Store(&state)
		_ = m.claim(context.WithValue(ctx, polledKey{}, &polled), released, start)
	}
	return shards
}

// polledKey is the context key of a lease.Bucket that was just read. It saves the claim a read while the shard is unowned.
// Only the first read uses it, because later ones look for the claim's own result.
type polledKey struct{}

// setStore applies a set's bucket rule. It hides the store's hints, because nothing reads a member's release log.
type setStore struct {
	lease.Store
	backend *backend
	set     set
	entry   *sessionfile.Entry
}

// SessionEntry implements sessionfile.Provider.
func (s setStore) SessionEntry() *sessionfile.Entry { return s.entry }

func (s setStore) Bucket(resource string) string { return s.set.bucket(s.set.shard(resource)) }

// Maintain passes the periodic call of package lease on, if the store has that method.
func (s setStore) Maintain(ctx context.Context) error {
	if store, ok := s.Store.(interface{ Maintain(context.Context) error }); ok {
		return store.Maintain(ctx)
	}
	return nil
}

// TokenTime passes the question of package lease on. If the store lacks that method, the zero time lets tokens count from 1.
func (s setStore) TokenTime(ctx context.Context, bucket string) (time.Time, error) {
	store, ok := s.Store.(interface {
		TokenTime(context.Context, string) (time.Time, error)
	})
	if !ok {
		return time.Time{}, nil
	}
	return store.TokenTime(ctx, bucket)
}

// HasMonotonicReads passes the question of package lease on, if the store has that method.
func (s setStore) HasMonotonicReads() bool {
	store, ok := s.Store.(interface{ HasMonotonicReads() bool })
	return ok && store.HasMonotonicReads()
}

func (s setStore) Peek(ctx context.Context, bucket string, resources []string) (lease.Bucket, error) {
	if polled, ok := ctx.Value(polledKey{}).(*atomic.Pointer[lease.Bucket]); ok {
		if state := polled.Swap(nil); state != nil {
			return *state, nil
		}
	}
	return s.Store.Peek(ctx, bucket, resources)
}
