package ownership_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

// lockBoth locks "account" and then "order".
func (l *locker) lockBoth(maxWait time.Duration, body func(ctx context.Context, account *ownership.Tenure) error) (ownership.LockResult, error) {
	return ownership.WithLocks(l.Context(), l.own, []string{"order", "account"}, maxWait, func(ctx context.Context, tenures []*ownership.Tenure) error {
		l.calls++
		return body(ctx, tenures[1])
	})
}

// holdOrder keeps "order" busy for a while.
func (l *locker) holdOrder(d time.Duration) {
	t, err := l.own.Acquire(l.Context(), "order")
	testutil.Must(l, err)
	go func() {
		for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
			t.Progress()
		}
		_ = t.Release(context.Background())
	}()
}

func (l *locker) wantBothVacant() {
	l.Helper()
	l.wantVacant()
	if h, err := l.own.Holder(context.Background(), "account"); err != nil || !h.Vacant() {
		l.Errorf("the holder is %v, %v", h, err)
	}
}

func TestWithLocksGivesTenuresInTheOrderAsked(t *testing.T) {
	withLocker(t, func(l *locker) {
		names := []string{"b", "c", "a", "b"}
		for i := len(names); i < 1000; i++ {
			names = append(names, fmt.Sprint("name-", i))
		}
		_, err := ownership.WithLocks(l.Context(), l.own, names, 0, func(ctx context.Context, tenures []*ownership.Tenure) error {
			for i, t := range tenures {
				if t.Resource() != names[i] || t.State() != ownership.Held {
					l.Errorf("tenure %d is of %s, and %v", i, t.Resource(), t.State())
				}
			}
			l.calls = len(tenures)
			return ctx.Err()
		})
		if err != nil || l.calls != len(names) || names[0] != "b" {
			l.Errorf("the error is %v, with %d tenures for the names %v", err, l.calls, names[:4])
		}
	})
}

func TestDoubtOfAnyLockEndsTheWork(t *testing.T) {
	for _, name := range []string{"account", "order"} {
		withLocker(t, func(l *locker) {
			result, err := l.lockBoth(0, func(ctx context.Context, _ *ownership.Tenure) error {
				testutil.Must(l, l.control.Lose(name))
				wantMatch(l.T, ctx.Err(), context.Canceled)
				wantMatch(l.T, context.Cause(ctx), ownership.ErrLost)
				return nil
			})
			l.want(result, ownership.RanInDoubt)
			wantMatch(l.T, err, ownership.ErrLost)
			l.wantBothVacant()
		})
	}
}

func TestWithLocksStartsAgainIfALockIsLostDuringTheWait(t *testing.T) {
	withLocker(t, func(l *locker) {
		l.holdOrder(2 * time.Second)
		time.AfterFunc(time.Second, func() { _ = l.control.Lose("account") })
		result, err := l.lockBoth(time.Minute, func(_ context.Context, account *ownership.Tenure) error { return account.Ensure(0) })
		l.want(result, ownership.Ran)
		testutil.Must(l, err)
		l.wantBothVacant()
	})
}

func TestWithLocksReleasesAllAfterATimeout(t *testing.T) {
	withLocker(t, func(l *locker) {
		l.holdOrder(2 * time.Second)
		result, err := l.lockBoth(time.Second, succeed)
		l.want(result, ownership.NotRun)
		wantMatch(l.T, err, ownership.ErrHeld, context.DeadlineExceeded)
		time.Sleep(2 * time.Second)
		l.wantBothVacant()
	})
}

func TestWithLocksReleasesAllAfterAPanic(t *testing.T) {
	withLocker(t, func(l *locker) {
		defer l.wantBothVacant()
		defer func() {
			if r := recover(); r != errBody {
				l.Errorf("the panic is %v", r)
			}
		}()
		_, _ = l.lockBoth(0, func(context.Context, *ownership.Tenure) error { panic(errBody) })
	})
}

func TestReleasesOfSeveralLocksShareOneTimeout(t *testing.T) {
	withLocker(t, func(l *locker) {
		defer l.control.Heal()
		began := time.Now()
		_, err := l.lockBoth(0, func(context.Context, *ownership.Tenure) error {
			l.control.Store().Cut()
			return nil
		})
		if err != nil || time.Since(began) > 2*time.Second {
			l.Errorf("the error is %v after %v", err, time.Since(began))
		}
	})
}

func TestWaitForTheNextLockIsNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stall = 20 * time.Second
		own, control, err := memory.NewControlled("a", func(c *lease.Config) {
			c.Hooks = ownership.Hooks{}
			c.Timing.Stall = stall
		})
		testutil.Must(t, err)
		defer own.Close(context.Background())
		l := &locker{T: t, own: own, control: control}
		l.holdOrder(3 * stall)
		holders := make(chan ownership.Holder, 1)
		time.AfterFunc(time.Second, func() {
			h, _ := own.Holder(t.Context(), "account")
			holders <- h
		})
		result, err := l.lockBoth(0, func(ctx context.Context, account *ownership.Tenure) error {
			first := <-holders
			began := time.Now()
			<-ctx.Done()
			if account.Token() != first.Token || time.Since(began) != stall {
				t.Errorf("the token went from %d to %d, and the work was stopped after %v", first.Token, account.Token(), time.Since(began))
			}
			return nil
		})
		l.want(result, ownership.RanInDoubt)
		wantMatch(t, err, ownership.ErrStalled)
	})
}

func TestWithLocksRefusesBadInput(t *testing.T) {
	withLocker(t, func(l *locker) {
		for want, names := range map[string][]string{
			"resources is 0":     nil,
			"resources is 1001":  make([]string, 1001),
			`resources[1] is ""`: {"a", "", ""},
		} {
			result, err := ownership.WithLocks(l.Context(), l.own, names, 0, nil)
			l.want(result, ownership.NotRun)
			if !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "body is nil") {
				l.Errorf("the error lacks %q: %v", want, err)
			}
		}
	})
}
