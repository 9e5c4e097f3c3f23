package slow

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

func TestAskersCostTheOwnerNothing(t *testing.T) {
	const locks, processes = 10, 10
	const holdersPerSecond, attemptsPerSecond = 8, 4
	duration := testutil.Sized(40*time.Second, 5*time.Minute)
	f := newFixture(t, regional)
	askers := f.openProcesses(processes)
	owner := f.openProcess()
	var held []*ownership.Tenure
	for range locks {
		tenure, err := owner.db.Acquire(f.ctx, uniqueName("lock"))
		testutil.Must(t, err)
		held = append(held, tenure)
	}

	// ask does not wait for earlier answers, just as the independent requests of a service do not.
	ask := func(perSecond int, question questionFunc) []error {
		calls := perSecond * int(duration/time.Second)
		return together(calls, func(i int) error {
			time.Sleep(time.Duration(i) * time.Second / time.Duration(perSecond))
			asker := askers[i%processes]
			lock := held[(i+i/processes)%locks] // Each process asks about every lock in turn.
			return checkAnswer(asker, lock, owner.name, question)
		})
	}
	var holderErrs, attemptErrs []error
	var asking sync.WaitGroup
	asking.Go(func() { holderErrs = ask(holdersPerSecond, askHolder) })
	asking.Go(func() { attemptErrs = ask(attemptsPerSecond, askTryAcquire) })
	asking.Wait()

	c := owner.events.counts()
	testutil.Figure(t, "%d askers at %s for %s: %s; %d calls of Holder and %d of TryAcquire did not name the owner",
		processes, regional, duration, c, len(holderErrs), len(attemptErrs))
	if c.suspected+c.lost > 0 {
		t.Errorf("the askers have disturbed the owner, whose last trouble was: %s", owner.events.lastTrouble())
	}
	if len(holderErrs) > 0 {
		t.Errorf("Holder: %v", holderErrs[0])
	}
	if len(attemptErrs) > 0 {
		t.Errorf("TryAcquire: %v", attemptErrs[0])
	}
}

// A questionFunc finds out who holds a resource.
type questionFunc func(ctx context.Context, own ownership.Ownership, resource string) (ownership.Holder, error)

func askHolder(ctx context.Context, own ownership.Ownership, resource string) (ownership.Holder, error) {
	return own.Holder(ctx, resource)
}

func askTryAcquire(ctx context.Context, own ownership.Ownership, resource string) (ownership.Holder, error) {
	tenure, err := own.TryAcquire(ctx, resource)
	if err == nil {
		return ownership.Holder{}, errors.Join(errors.New("the asker got the lock"), tenure.Release(ctx))
	}
	var held *ownership.HeldError
	if errors.As(err, &held) {
		return held.Holder, nil
	}
	return ownership.Holder{}, err
}

// checkAnswer returns an error unless the answer to the question has the lock's owner and token.
func checkAnswer(asker *process, lock *ownership.Tenure, owner string, question questionFunc) error {
	ctx, cancel := context.WithTimeout(asker.ctx, ttl)
	defer cancel()
	holder, err := question(ctx, asker.db, lock.Resource())
	if err != nil {
		return err
	}
	if holder.Owner.Name != owner || holder.Token != lock.Token() {
		return fmt.Errorf("got %s, want %s with token %d", holder, owner, lock.Token())
	}
	return nil
}
