package ownership_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

// locker is one process that locks the resource "order".
type locker struct {
	*testing.T
	own     *lease.Ownership
	control *memory.Control
	calls   int
}

func withLocker(t *testing.T, test func(*locker)) {
	synctest.Test(t, func(t *testing.T) {
		own, control, err := memory.NewControlled("a", func(c *lease.Config) { c.Hooks = ownership.Hooks{} })
		testutil.Must(t, err)
		defer own.Close(context.Background())
		test(&locker{T: t, own: own, control: control})
	})
}

func (l *locker) lock(ctx context.Context, maxWait time.Duration, body work) (ownership.LockResult, error) {
	return ownership.WithLock(ctx, l.own, "order", maxWait, func(ctx context.Context, t *ownership.Tenure) error {
		l.calls++
		return body(ctx, t)
	})
}

// want checks a result, and that the function was called as often as the result says.
func (l *locker) want(got, want ownership.LockResult) {
	l.Helper()
	calls := 1
	if want == ownership.NotRun {
		calls = 0
	}
	if got != want || l.calls != calls {
		l.Errorf("the result is %q after %d calls, want %q", got, l.calls, want)
	}
}

func (l *locker) wantVacant() {
	l.Helper()
	if h, err := l.own.Holder(context.Background(), "order"); err != nil || !h.Vacant() {
		l.Errorf("the holder is %v, %v", h, err)
	}
}

func wantMatch(t *testing.T, err error, targets ...error) {
	t.Helper()
	for _, target := range targets {
		if !errors.Is(err, target) {
			t.Errorf("the error %v does not match %v", err, target)
		}
	}
}

func succeed(context.Context, *ownership.Tenure) error { return nil }

func TestWithLockReturnsTheFunctionsOwnResult(t *testing.T) {
	for _, want := range []error{nil, errBody, errDenied, ownership.ErrNotHeld, context.DeadlineExceeded} {
		withLocker(t, func(l *locker) {
			result, err := l.lock(context.WithValue(l.Context(), ctxKey{}, 1), time.Second, func(ctx context.Context, t *ownership.Tenure) error {
				time.Sleep(time.Minute) // maxWait does not limit the work.
				if ctx.Err() != nil || ctx.Value(ctxKey{}) != 1 || t.State() != ownership.Held {
					l.Errorf("the context is %v, and the state %v", ctx, t.State())
				}
				return want
			})
			l.want(result, ownership.Ran)
			if err != want {
				l.Errorf("the error is %v, want %v", err, want)
			}
			l.wantVacant()
		})
	}
}

func TestWithLockNeverRepeatsItsFunction(t *testing.T) {
	for _, frozen := range []time.Duration{0, time.Minute} { // The tenure is confirmed, or expires.
		for _, own := range []error{nil, errBody} {
			withLocker(t, func(l *locker) {
				result, err := l.lock(l.Context(), 0, func(ctx context.Context, t *ownership.Tenure) error {
					testutil.Must(l, l.control.Doubt("order"))
					<-ctx.Done()
					wantMatch(l.T, context.Cause(ctx), ownership.ErrSuspect)
					time.Sleep(frozen)
					l.control.Heal()
					time.Sleep(5 * time.Second)
					if isHeld := t.State() == ownership.Held; isHeld != (frozen == 0) {
						l.Errorf("after %v the tenure is %v", frozen, t.State())
					}
					return own
				})
				l.want(result, ownership.RanInDoubt)
				wantMatch(l.T, err, ownership.ErrNotHeld, ownership.ErrSuspect)
				if own != nil {
					wantMatch(l.T, err, own)
				}
				l.wantVacant()
			})
		}
	}
}

func TestWithLockReportsALoss(t *testing.T) {
	withLocker(t, func(l *locker) {
		result, err := l.lock(l.Context(), 0, func(context.Context, *ownership.Tenure) error {
			if l.calls > 1 {
				return nil
			}
			return l.control.Lose("order")
		})
		l.want(result, ownership.RanInDoubt)
		wantMatch(l.T, err, ownership.ErrLost)
		l.wantVacant()
	})
}

func TestReleaseByTheFunctionIsNoDoubtAndHidesNone(t *testing.T) {
	for _, want := range []ownership.LockResult{ownership.Ran, ownership.RanInDoubt} {
		withLocker(t, func(l *locker) {
			result, err := l.lock(l.Context(), 0, func(ctx context.Context, t *ownership.Tenure) error {
				defer t.Release(ctx)
				if want == ownership.RanInDoubt {
					testutil.Must(l, l.control.Doubt("order"))
					l.control.Heal()
					time.Sleep(5 * time.Second)
				}
				wantState(l.T, t, ownership.Held)
				return nil
			})
			l.want(result, want)
			if (err == nil) != (want == ownership.Ran) {
				l.Errorf("the error is %v", err)
			}
			l.wantVacant()
		})
	}
}

// Close cancels the function, but keeps the grant for Timing.Drain.
func TestCloseIsNoDoubtUntilTheDrainEnds(t *testing.T) {
	for takes, want := range map[time.Duration]ownership.LockResult{time.Second: ownership.Ran, time.Minute: ownership.RanInDoubt} {
		withLocker(t, func(l *locker) {
			result, _ := l.lock(l.Context(), 0, func(ctx context.Context, _ *ownership.Tenure) error {
				go l.own.Close(context.Background())
				<-ctx.Done()
				time.Sleep(takes)
				return nil
			})
			l.want(result, want)
		})
	}
}

func TestWithLockLimitsTheWait(t *testing.T) {
	for name, block := range map[string]func(*locker){
		"held": func(l *locker) {
			_, err := l.control.TakeOver("order", "b")
			testutil.Must(l, err)
		},
		"outage": func(l *locker) { l.control.Store().Cut() },
	} {
		t.Run(name, func(t *testing.T) {
			withLocker(t, func(l *locker) {
				block(l)
				defer l.control.Heal()
				ctx, cancel := context.WithTimeoutCause(l.Context(), time.Minute, errBody)
				defer cancel()
				for _, c := range []struct {
					maxWait, until time.Duration
					want           error
				}{{5 * time.Second, 55 * time.Second, context.DeadlineExceeded}, {0, 0, errBody}} {
					result, err := l.lock(ctx, c.maxWait, succeed)
					l.want(result, ownership.NotRun)
					wantMatch(l.T, err, c.want)
					if deadline, _ := ctx.Deadline(); time.Until(deadline) != c.until {
						l.Errorf("with maxWait %v, the call returned %v before the context's deadline", c.maxWait, time.Until(deadline))
					}
				}
			})
		})
	}
}

func TestContextOfWithLockLimitsTheWork(t *testing.T) {
	withLocker(t, func(l *locker) {
		ctx, cancel := context.WithTimeout(l.Context(), time.Second)
		defer cancel()
		result, err := l.lock(ctx, time.Minute, func(ctx context.Context, _ *ownership.Tenure) error { return retry.Sleep(ctx, time.Hour) })
		l.want(result, ownership.Ran)
		wantMatch(l.T, err, context.DeadlineExceeded)
		l.wantVacant()
	})
}

// spoiling changes the first tenure before the caller of Acquire gets it.
type spoiling struct {
	ownership.Ownership
	spoil func()
}

func (s *spoiling) Acquire(ctx context.Context, resource string) (*ownership.Tenure, error) {
	t, err := s.Ownership.Acquire(ctx, resource)
	s.spoil()
	s.spoil = func() {}
	return t, err
}

func TestWithLockStartsItsFunctionOnlyWhileHeld(t *testing.T) {
	for token, spoil := range map[ownership.Token]func(*memory.Control){
		1: func(c *memory.Control) {
			_ = c.Doubt("order")
			c.Heal()
		},
		2: func(c *memory.Control) { _ = c.Lose("order") },
	} {
		withLocker(t, func(l *locker) {
			own := &spoiling{Ownership: l.own, spoil: func() { spoil(l.control) }}
			result, err := ownership.WithLock(l.Context(), own, "order", time.Minute, func(ctx context.Context, t *ownership.Tenure) error {
				l.calls++
				if t.Token() != token {
					l.Errorf("the token is %d, want %d", t.Token(), token)
				}
				return t.Ensure(0)
			})
			l.want(result, ownership.Ran)
			testutil.Must(l, err)
		})
	}
}

func TestWithLockAnswersAlthoughItsReleaseHangs(t *testing.T) {
	withLocker(t, func(l *locker) {
		began := time.Now()
		result, err := l.lock(l.Context(), 0, func(context.Context, *ownership.Tenure) error {
			l.control.Store().Cut()
			return nil
		})
		l.want(result, ownership.Ran)
		if err != nil || time.Since(began) > 2*time.Second {
			l.Errorf("the error is %v after %v", err, time.Since(began))
		}
		l.control.Heal()
		time.Sleep(5 * time.Second)
		l.wantVacant()
	})
}

func TestWithLockReleasesAfterAPanic(t *testing.T) {
	withLocker(t, func(l *locker) {
		defer l.wantVacant()
		defer func() {
			if r := recover(); r != errBody {
				l.Errorf("the panic is %v", r)
			}
		}()
		_, _ = l.lock(l.Context(), 0, func(context.Context, *ownership.Tenure) error { panic(errBody) })
	})
}

func TestInnerLockDoesNotChangeTheResultOfTheOuter(t *testing.T) {
	withLocker(t, func(l *locker) {
		result, err := l.lock(l.Context(), 0, func(ctx context.Context, _ *ownership.Tenure) error {
			_, err := l.control.TakeOver("other", "b")
			testutil.Must(l, err)
			inner, err := ownership.WithLock(ctx, l.own, "other", time.Second, succeed)
			if inner != ownership.NotRun {
				l.Errorf("the inner result is %q", inner)
			}
			return err
		})
		l.want(result, ownership.Ran)
		wantMatch(l.T, err, context.DeadlineExceeded)
	})
}

func TestWithLockRefusesBadInput(t *testing.T) {
	withLocker(t, func(l *locker) {
		var missing context.Context
		result, err := ownership.WithLock(missing, nil, "", -time.Second, nil)
		l.want(result, ownership.NotRun)
		wantMatch(l.T, err, ownership.ErrInvalid)
		for _, field := range []string{"ctx is nil", "own is nil", "body is nil", "resource", "maxWait is -1s"} {
			if !strings.Contains(err.Error(), field) {
				l.Errorf("the error lacks %q: %v", field, err)
			}
		}
		testutil.Must(l, l.own.Close(l.Context()))
		result, err = l.lock(l.Context(), 0, succeed)
		l.want(result, ownership.NotRun)
		wantMatch(l.T, err, ownership.ErrClosed)
	})
}
