package lease_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

// monotonicStore promises what the memory store does anyway: its plain reads are current.
type monotonicStore struct{ lease.Store }

func (monotonicStore) HasMonotonicReads() bool { return true }

func withMonotonicReads(c *lease.Config) { c.Store = monotonicStore{c.Store} }

// paxos imitates the contention of Paxos v1. A request fails if another one on its partition overlaps it, and it then occupies
// the partition for as long again.
type paxos struct {
	roundTime time.Duration

	mu       sync.Mutex
	running  map[string]int
	arrivals map[string]int
}

func newPaxos(roundTime time.Duration) *paxos {
	return &paxos{roundTime: roundTime, running: map[string]int{}, arrivals: map[string]int{}}
}

var errContention = errors.New("the request has timed out under contention")

// round returns nil if a request has had its partition to itself.
func (p *paxos) round(ctx context.Context, partition string) error {
	p.mu.Lock()
	p.running[partition]++
	p.arrivals[partition]++
	wasAlone, arrival := p.running[partition] == 1, p.arrivals[partition]
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.running[partition]--
	}()
	if err := retry.Sleep(ctx, p.roundTime); err != nil {
		return err
	}
	p.mu.Lock()
	stayedAlone := p.arrivals[partition] == arrival
	p.mu.Unlock()
	if wasAlone && stayedAlone {
		return nil
	}
	_ = retry.Sleep(ctx, p.roundTime)
	return errContention
}

// contendedStore sends the requests that need consensus through a paxos.
type contendedStore struct {
	monotonicStore
	paxos *paxos
}

func (p *paxos) configure(c *lease.Config) { c.Store = contendedStore{monotonicStore{c.Store}, p} }

func (s contendedStore) Claim(ctx context.Context, c lease.Claim) lease.Result[lease.Bucket] {
	if err := s.paxos.round(ctx, c.Bucket); err != nil {
		return lease.Unknown[lease.Bucket](err)
	}
	return s.Store.Claim(ctx, c)
}

func (s contendedStore) Release(ctx context.Context, bucket string, grants []lease.Grant) lease.Result[lease.Bucket] {
	if err := s.paxos.round(ctx, bucket); err != nil {
		return lease.Unknown[lease.Bucket](err)
	}
	return s.Store.Release(ctx, bucket, grants)
}

func (s contendedStore) Grants(ctx context.Context, bucket string, resources []string) (lease.Bucket, error) {
	if err := s.paxos.round(ctx, bucket); err != nil {
		return lease.Bucket{}, err
	}
	return s.Store.Grants(ctx, bucket, resources)
}

func (s contendedStore) Renew(ctx context.Context, n lease.Session, from int64, acknowledge lease.ID) lease.Result[lease.Session] {
	if err := s.paxos.round(ctx, n.ID.String()); err != nil {
		return lease.Unknown[lease.Session](err)
	}
	return s.Store.Renew(ctx, n, from, acknowledge)
}

func (s contendedStore) Kill(ctx context.Context, id lease.ID, expect *int64, wait time.Duration) lease.Result[lease.Session] {
	if err := s.paxos.round(ctx, id.String()); err != nil {
		return lease.Unknown[lease.Session](err)
	}
	return s.Store.Kill(ctx, id, expect, wait)
}

func (s contendedStore) Session(ctx context.Context, id lease.ID) (lease.Session, error) {
	if err := s.paxos.round(ctx, id.String()); err != nil {
		return lease.Session{}, err
	}
	return s.Store.Session(ctx, id)
}

// elect starts twenty candidates at once, and returns how long the first needs to acquire the resource.
func (w *world) elect(p *paxos, resource string) time.Duration {
	w.Helper()
	began := time.Now()
	ctx, cancel := context.WithTimeout(w.Context(), 5*time.Minute)
	defer cancel()
	var candidates sync.WaitGroup
	var took atomic.Int64
	for i := range 20 {
		candidate := w.process(fmt.Sprint("candidate-", i), p.configure)
		candidates.Go(func() {
			if _, err := candidate.Acquire(ctx, resource); err == nil {
				took.Store(int64(time.Since(began)))
				cancel()
			}
		})
	}
	candidates.Wait()
	if took.Load() == 0 {
		w.Fatal("no candidate was elected")
	}
	return time.Duration(took.Load())
}

// The pauses are random, so the limits are far above the usual times. With a short fixed backoff, nobody is ever elected.
func TestSimultaneousCandidatesElectALeader(t *testing.T) {
	for roundTime, limit := range map[time.Duration]time.Duration{2 * time.Millisecond: 2 * time.Second, 150 * time.Millisecond: time.Minute} {
		t.Run(roundTime.String(), func(t *testing.T) {
			scenario(t, func(w *world) {
				if took := w.elect(newPaxos(roundTime), "a"); took > limit {
					t.Errorf("the election took %v, want at most %v", took, limit)
				}
			})
		})
	}
}

// All candidates find the expired session at once, and contend for its certificate first.
func TestSimultaneousCandidatesTakeOver(t *testing.T) {
	scenario(t, func(w *world) {
		former := w.process("former")
		former.acquire("a")
		former.crash()
		w.pass(ttl)
		if took := w.elect(newPaxos(150*time.Millisecond), "a"); took > 2*time.Minute {
			t.Errorf("the takeover took %v", took)
		}
	})
}

func TestSimultaneousReleasesInOneBucketFinish(t *testing.T) {
	scenarioOn(t, memory.StoreOptions{Buckets: 1}, func(w *world) {
		p := newPaxos(150 * time.Millisecond)
		var tenures []*ownership.Tenure
		for i := range 10 {
			tenures = append(tenures, w.process(fmt.Sprint("owner-", i), p.configure).acquire(fmt.Sprint("lock-", i)))
		}
		ctx := w.within(5 * time.Minute)
		var releases sync.WaitGroup
		for _, tenure := range tenures {
			releases.Go(func() {
				if err := tenure.Release(ctx); err != nil {
					t.Error(err)
				}
			})
		}
		releases.Wait()
	})
}

func TestQuestionsCostTheOwnerNothing(t *testing.T) {
	scenario(t, func(w *world) {
		p := newPaxos(150 * time.Millisecond)
		tenure := w.process("owner", p.configure).acquire("a")
		ctx := w.within(time.Minute)
		var askers sync.WaitGroup
		for i := range 10 {
			asker := w.process(fmt.Sprint("asker-", i), p.configure)
			askers.Go(func() {
				for retry.Sleep(ctx, retry.Jitter(time.Second)) == nil {
					holder, err := asker.Holder(w.Context(), "a")
					if err != nil || holder.Token != tenure.Token() {
						t.Errorf("Holder returned %+v and %v", holder, err)
					}
					if _, err := asker.TryAcquire(w.Context(), "a"); !errors.Is(err, ownership.ErrHeld) {
						t.Errorf("TryAcquire returned %v", err)
					}
				}
			})
		}
		askers.Wait()
		if w.counts.Suspects > 0 || w.counts.Unknowns > 0 {
			t.Errorf("the questions have disturbed a renewal: %+v", w.counts)
		}
	})
}

// The plain reads of a user's own store may be stale.
func TestOtherStoresAnswerQuestionsWithLinearizableReads(t *testing.T) {
	scenario(t, func(w *world) {
		w.process("owner").acquire("a")
		asker := w.process("asker")
		_, err := asker.Holder(w.Context(), "a")
		testutil.Must(t, err)
		if grants, sessions := asker.count(memory.OpGrants), asker.count(memory.OpSession); grants != 1 || sessions != 1 {
			t.Errorf("Holder sent %d linearizable reads of the grant and %d of the session, want one of each", grants, sessions)
		}
	})
}

// The row still names the dead holder while the claim is on its way. That holder's token is lower, and denies nothing.
func TestFormerHolderDeniesNoClaim(t *testing.T) {
	scenario(t, func(w *world) {
		former := w.process("former")
		former.acquire("a")
		former.crash()
		w.pass(ttl)
		late := &lateClaims{}
		p := w.process("p", func(c *lease.Config) {
			late.Store = c.Store
			c.Store = monotonicStore{late}
		})
		p.try("a")
		if late.attempts[0] != w.row("a").Attempt {
			t.Errorf("the claim was given up for another one, although it could still apply")
		}
	})
}

// lateClaims loses the first claim, and records the attempts.
type lateClaims struct {
	lease.Store
	attempts []lease.ID
}

func (s *lateClaims) Claim(ctx context.Context, c lease.Claim) lease.Result[lease.Bucket] {
	s.attempts = append(s.attempts, c.Attempt)
	if len(s.attempts) == 1 {
		return lease.Unknown[lease.Bucket](errContention)
	}
	return s.Store.Claim(ctx, c)
}
