package ownership_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/memory"
)

// waysToHold run a function while they hold "order".
var waysToHold = map[string]func(context.Context, ownership.Ownership, work) error{
	"WithLock": func(ctx context.Context, own ownership.Ownership, body work) error {
		_, err := ownership.WithLock(ctx, own, "order", 0, body)
		return err
	},
	"TryWithLock": func(ctx context.Context, own ownership.Ownership, body work) error {
		_, err := ownership.TryWithLock(ctx, own, "order", body)
		return err
	},
	"WithLocks": func(ctx context.Context, own ownership.Ownership, body work) error {
		_, err := ownership.WithLocks(ctx, own, []string{"a", "order", "z"}, 0, func(ctx context.Context, tenures []*ownership.Tenure) error {
			return body(ctx, tenures[1])
		})
		return err
	},
	"Run": func(ctx context.Context, own ownership.Ownership, body work) error {
		return ownership.Run(ctx, own, "order", body)
	},
}

func TestNestedLockFailsAtOnce(t *testing.T) {
	for outerName, outer := range waysToHold {
		for innerName, inner := range waysToHold {
			withLocker(t, func(l *locker) {
				began := time.Now()
				ctx, cancel := context.WithTimeout(l.Context(), time.Minute)
				defer cancel()
				err := outer(ctx, l.own, func(ctx context.Context, t *ownership.Tenure) error {
					wrapper := &spoiling{Ownership: l.own, spoil: func() {}}
					return inner(ctx, wrapper, succeed)
				})
				if !errors.Is(err, ownership.ErrInvalid) || errors.Is(err, ownership.ErrHeld) || time.Since(began) > 0 {
					l.Errorf("%s in %s: %v, after %v", innerName, outerName, err, time.Since(began))
				}
			})
		}
	}
}

func TestLockUnderItsOwnTenuresContextFailsAtOnce(t *testing.T) {
	withLocker(t, func(l *locker) {
		t, err := l.own.Acquire(l.Context(), "order")
		testutil.Must(l, err)
		defer t.Release(l.Context())
		result, err := l.lock(t.Context(), time.Minute, succeed)
		l.want(result, ownership.NotRun)
		wantMatch(l.T, err, ownership.ErrInvalid)
	})
}

func TestSameNameOnAnotherBackendIsNotNested(t *testing.T) {
	withLocker(t, func(l *locker) {
		other, _, err := memory.NewControlled("a")
		testutil.Must(l, err)
		defer other.Close(l.Context())
		busy, err := other.Acquire(l.Context(), "order") // Its token equals that of the outer lock.
		testutil.Must(l, err)
		time.AfterFunc(time.Second, func() { _ = busy.Release(l.Context()) })
		_, err = l.lock(l.Context(), 0, func(ctx context.Context, _ *ownership.Tenure) error {
			return waysToHold["WithLock"](ctx, other, func(ctx context.Context, _ *ownership.Tenure) error {
				wantMatch(l.T, waysToHold["WithLock"](ctx, l.own, succeed), ownership.ErrInvalid)
				return nil
			})
		})
		testutil.Must(l, err)
	})
}

// The leader's next period has the same tenure, but the context of the earlier one does not belong to it.
func TestContextOfReturnedWorkHoldsNothing(t *testing.T) {
	withLocker(t, func(l *locker) {
		var earlier context.Context
		err := ownership.Run(l.Context(), l.own, "order", func(ctx context.Context, _ *ownership.Tenure) error {
			if earlier == nil {
				earlier = context.WithoutCancel(ctx)
				return ownership.Recoverable(errBody)
			}
			_, err := l.lock(earlier, time.Second, succeed)
			wantMatch(l.T, err, ownership.ErrHeld)
			return nil
		})
		testutil.Must(l, err)
	})
}

func TestTryWithLockMakesOneAttempt(t *testing.T) {
	withLocker(t, func(l *locker) {
		_, err := l.control.TakeOver("order", "b")
		testutil.Must(l, err)
		began := time.Now()
		result, err := ownership.TryWithLock(l.Context(), l.own, "order", succeed)
		l.want(result, ownership.NotRun)
		wantMatch(l.T, err, ownership.ErrHeld)
		if time.Since(began) > 0 {
			l.Errorf("the call took %v", time.Since(began))
		}

		l.control.Store().Cut()
		defer l.control.Heal()
		result, err = ownership.TryWithLock(l.Context(), l.own, "free", succeed)
		l.want(result, ownership.NotRun)
		if err == nil || errors.Is(err, ownership.ErrHeld) {
			l.Errorf("the error in an outage is %v", err)
		}
	})
}
