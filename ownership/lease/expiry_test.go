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

// uncommittedRenewal shows a live session as expired, until a request that needs consensus completes its renewal.
type uncommittedRenewal struct {
	monotonicStore
	committed atomic.Bool
	failure   error // of linearizable reads
}

func (s *uncommittedRenewal) configure(c *lease.Config) {
	s.Store = c.Store
	c.Store = s
}

func (s *uncommittedRenewal) PeekSession(ctx context.Context, id lease.ID) (lease.Session, error) {
	if !s.committed.Load() {
		return lease.Session{ID: id}, nil
	}
	return s.Store.PeekSession(ctx, id)
}

func (s *uncommittedRenewal) Session(ctx context.Context, id lease.ID) (lease.Session, error) {
	if s.failure != nil {
		return lease.Session{}, s.failure
	}
	s.committed.Store(true)
	return s.Store.Session(ctx, id)
}

func (s *uncommittedRenewal) Kill(ctx context.Context, id lease.ID, expect *int64, wait time.Duration) lease.Result[lease.Session] {
	s.committed.Store(true)
	return s.Store.Kill(ctx, id, expect, wait)
}

func TestUncommittedRenewalIsNoVacancy(t *testing.T) {
	for name, ask := range map[string]func(context.Context, *process) (ownership.Holder, error){
		"Holder": func(ctx context.Context, p *process) (ownership.Holder, error) { return p.Holder(ctx, "a") },
		"Watch": func(ctx context.Context, p *process) (ownership.Holder, error) {
			for holder, err := range p.Watch(ctx, "a") {
				return holder, err
			}
			return ownership.Holder{}, errors.New("the watch has ended")
		},
		"TryAcquire": func(ctx context.Context, p *process) (ownership.Holder, error) {
			_, err := p.TryAcquire(ctx, "a")
			if held, ok := errors.AsType[*ownership.HeldError](err); ok {
				return held.Holder, nil
			}
			return ownership.Holder{}, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				tenure := w.process("owner").acquire("a")
				holder, err := ask(w.Context(), w.process("asker", new(uncommittedRenewal).configure))
				if err != nil || holder.Token != tenure.Token() {
					t.Errorf("got %+v and %v, want token %d", holder, err, tenure.Token())
				}
			})
		})
	}
}

func TestOnlyAConfirmedExpiryIsReused(t *testing.T) {
	scenario(t, func(w *world) {
		tenure := w.process("owner").acquire("a")
		store := &uncommittedRenewal{failure: errContention}
		asker := w.process("asker", store.configure)
		if holder, err := asker.Holder(w.Context(), "a"); !errors.Is(err, errContention) {
			t.Errorf("without a confirmation, Holder returned %+v and %v", holder, err)
		}
		store.failure = nil
		for range 2 {
			store.committed.Store(false)
			if holder, err := asker.Holder(w.Context(), "a"); err != nil || holder.Token != tenure.Token() {
				t.Errorf("got %+v and %v, want token %d", holder, err, tenure.Token())
			}
		}
	})
}

func TestExpiryIsConfirmedOncePerTTL(t *testing.T) {
	scenario(t, func(w *world) {
		former := w.process("former")
		former.acquire("a")
		former.crash()
		asker := w.process("asker", newPaxos(150*time.Millisecond).configure)
		for round := 1; round <= 2; round++ {
			w.pass(ttl + time.Second)
			var calls sync.WaitGroup
			for range 20 {
				calls.Go(func() {
					if holder, err := asker.Holder(w.Context(), "a"); err != nil || !holder.Vacant() {
						t.Errorf("Holder returned %+v and %v", holder, err)
					}
				})
			}
			calls.Wait()
			if reads := asker.count(memory.OpSession); reads != round {
				t.Errorf("%d linearizable reads after %d TTLs", reads, round)
			}
		}
	})
}

func TestWaitAndTakeoverNeedNoLinearizableRead(t *testing.T) {
	scenario(t, func(w *world) {
		former := w.process("former", withMonotonicReads)
		former.acquire("a")
		waiter, asker := w.process("waiter", withMonotonicReads), w.process("asker", withMonotonicReads)
		acquired := make(chan error, 1)
		go func() {
			_, err := waiter.Acquire(w.within(10*ttl), "a")
			acquired <- err
		}()
		for _, err := range asker.Watch(w.within(3*ttl), "a") {
			testutil.Must(t, err)
		}
		wantNone := func(p *process) {
			if reads := p.count(memory.OpSession) + p.count(memory.OpGrants); reads > 0 {
				t.Errorf("%s sent %d linearizable reads", p.Owner(), reads)
			}
		}
		wantNone(former)
		former.crash()
		testutil.Must(t, <-acquired)
		_, err := asker.Holder(w.Context(), "a")
		testutil.Must(t, err)
		wantNone(waiter)
		wantNone(asker)
	})
}

// takeoverBeside returns how long after a crash a waiter takes over, while other processes call Holder ten times a second.
func takeoverBeside(t *testing.T, askers int) (took time.Duration) {
	scenario(t, func(w *world) {
		p := newPaxos(5 * time.Millisecond)
		former := w.process("former", p.configure)
		former.acquire("a")
		ctx, stop := context.WithCancel(w.Context())
		var calls sync.WaitGroup
		for i := range askers {
			asker := w.process(fmt.Sprint("asker-", i), p.configure)
			calls.Go(func() {
				for retry.Sleep(ctx, retry.Jitter(100*time.Millisecond)) == nil {
					_, _ = asker.Holder(ctx, "a") // Confirmations can time each other out.
				}
			})
		}
		former.crash()
		crashed := time.Now()
		_, err := w.process("waiter", p.configure).Acquire(w.within(10*ttl), "a")
		testutil.Must(t, err)
		took = time.Since(crashed)
		stop()
		calls.Wait()
	})
	return took
}

func TestQuestionsDoNotDelayATakeover(t *testing.T) {
	alone, beside := takeoverBeside(t, 0), takeoverBeside(t, 10)
	testutil.Figure(t, "a takeover takes %v alone, and %v beside ten askers", alone, beside)
	if limit := ttl + ttl/2; max(alone, beside) > limit {
		t.Errorf("want at most %v", limit)
	}
}
