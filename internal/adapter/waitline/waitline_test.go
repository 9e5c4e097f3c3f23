package waitline

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// backend lets a test finish each attempt.
type backend struct {
	t     *testing.T
	lines *Lines
	close context.CancelCauseFunc

	mu       sync.Mutex
	attempts []*backendAttempt
}

type backendAttempt struct {
	ctx     context.Context
	granted chan *ownership.Tenure
	// slow makes the attempt ignore its context.
	slow bool
}

var errExplained = errors.New("explained")

func withBackend(t *testing.T, parallel bool, test func(*backend)) {
	synctest.Test(t, func(t *testing.T) {
		closing, cancel := context.WithCancelCause(context.Background())
		b := &backend{t: t, close: cancel}
		explain := func(context.Context, string) error { return errExplained }
		b.lines = New(Config{Acquire: b.acquire, Explain: explain, Parallel: parallel, Closing: closing})
		test(b)
		cancel(ownership.ErrClosed)
		b.lines.Wait()
	})
}

func (b *backend) acquire(ctx context.Context, _ string) (*ownership.Tenure, error) {
	a := &backendAttempt{ctx: ctx, granted: make(chan *ownership.Tenure)}
	b.mu.Lock()
	b.attempts = append(b.attempts, a)
	b.mu.Unlock()
	request, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	select {
	case t := <-a.granted:
		return t, nil
	case <-request.Done():
	}
	b.mu.Lock()
	slow := a.slow
	b.mu.Unlock()
	if slow {
		return <-a.granted, nil
	}
	return nil, fmt.Errorf("%w: %w", context.Cause(request), request.Err())
}

// wantRunning checks which attempts, numbered in order of their start, have not been ended.
func (b *backend) wantRunning(want ...int) {
	b.t.Helper()
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	var running []int
	for i, a := range b.attempts {
		if a.ctx.Err() == nil {
			running = append(running, i)
		}
	}
	if !slices.Equal(running, want) {
		b.t.Errorf("the attempts %v are running, want %v", running, want)
	}
}

func (b *backend) attempt(i int) *backendAttempt {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.attempts[i]
}

func (b *backend) makeSlow(i int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.attempts[i].slow = true
}

func (b *backend) grant(i int) *ownership.Tenure {
	driver := ownership.NewDriver(ownership.DriverConfig{Resource: "a", Token: 1, Free: func(done func(error)) { done(nil) }})
	driver.Confirm(time.Now().Add(time.Minute), time.Now().Add(time.Minute))
	b.attempt(i).granted <- driver.Tenure()
	synctest.Wait()
	return driver.Tenure()
}

var errTimeout = errors.New("the caller's cause")

func (b *backend) call(timeout time.Duration) <-chan result {
	returned := make(chan result, 1)
	go func() {
		ctx, cancel := context.WithTimeoutCause(b.t.Context(), timeout, errTimeout)
		defer cancel()
		t, err := b.lines.Acquire(ctx, "a")
		returned <- result{t, err}
	}()
	synctest.Wait()
	return returned
}

// overload leaves the line empty and overloaded. It uses attempt 0.
func (b *backend) overload() { <-b.call(time.Second) }

func TestOnlyCallEndsItsAttemptWithItsOwnError(t *testing.T) {
	withBackend(t, false, func(b *backend) {
		err := (<-b.call(time.Second)).err
		if !errors.Is(err, errTimeout) || !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
			t.Errorf("the error is %q, want the call's cause and a timeout", err)
		}
		b.wantRunning()
	})
}

func TestFirstCallPassesItsAttemptOn(t *testing.T) {
	for _, parallel := range []bool{false, true} {
		withBackend(t, parallel, func(b *backend) {
			first := b.call(time.Second)
			second := b.call(time.Minute)
			if err := (<-first).err; err != errExplained {
				t.Errorf("the first call returned %v", err)
			}
			b.wantRunning(0)
			if granted := b.grant(0); (<-second).tenure != granted {
				t.Error("the second call did not get the first attempt's tenure")
			}
		})
	}
}

func TestOverloadedLinePrefersACallWithTimeLeft(t *testing.T) {
	withBackend(t, false, func(b *backend) {
		b.overload()
		old := b.call(time.Second)
		time.Sleep(600 * time.Millisecond)
		young := b.call(time.Second)
		b.call(time.Second)
		if granted := b.grant(1); (<-young).tenure != granted {
			t.Error("the oldest call with time left did not get the tenure")
		}
		time.Sleep(300 * time.Millisecond)
		b.grant(2)
		if granted := b.grant(3); (<-old).tenure != granted {
			t.Error("the last call did not get the tenure")
		}
	})
}

func TestAttemptHasTheValuesOfItsCall(t *testing.T) {
	type key struct{}
	withBackend(t, false, func(b *backend) {
		first := b.call(time.Second)
		ctx, cancel := context.WithCancel(context.WithValue(b.t.Context(), key{}, "second"))
		defer cancel()
		go func() { _, _ = b.lines.Acquire(ctx, "a") }()
		<-first
		if got := b.attempt(0).ctx.Value(key{}); got != "second" {
			t.Errorf("the attempt has the value %v", got)
		}
	})
}

func TestOverloadedLineHasOneAttempt(t *testing.T) {
	withBackend(t, true, func(b *backend) {
		b.overload()
		b.call(time.Hour)
		b.call(time.Hour)
		b.wantRunning(1)

		time.Sleep(overloadFor + time.Second)
		b.call(time.Hour)
		b.wantRunning(1) // The third call must not overtake the second.
		b.grant(1)
		b.grant(2)
		b.call(time.Hour)
		b.wantRunning(3, 4)
	})
}

func TestImmediateRetryKeepsTheAttempt(t *testing.T) {
	withBackend(t, false, func(b *backend) {
		b.overload()
		for range 10 {
			<-b.call(minKeep / 3)
			b.wantRunning(1)
		}
		time.Sleep(minKeep)
		b.wantRunning()
	})
}

func TestAttemptIsKeptForTwiceTheLastPause(t *testing.T) {
	withBackend(t, false, func(b *backend) {
		b.overload()
		time.Sleep(maxPause / 2)
		<-b.call(time.Second)
		time.Sleep(maxPause)
		b.wantRunning(1)
		time.Sleep(minKeep)
		b.wantRunning()

		<-b.call(time.Second) // It came after more than maxPause.
		b.wantRunning()
	})
}

func TestKeptAttemptEndsAtItsTurn(t *testing.T) {
	withBackend(t, false, func(b *backend) {
		b.overload()
		returned := b.call(time.Second)
		if err := CheckWanted(b.attempt(1).ctx); err != nil {
			t.Errorf("while the call waits: %v", err)
		}
		<-returned
		if CheckWanted(b.attempt(1).ctx) == nil {
			t.Error("the attempt is wanted after its call has returned")
		}
		b.wantRunning()
	})
}

func TestUnwantedTenureIsReleased(t *testing.T) {
	withBackend(t, false, func(b *backend) {
		b.overload()
		<-b.call(time.Second)
		if state := b.grant(1).State(); state != ownership.Released {
			t.Errorf("the tenure is %v", state)
		}
	})
}

func TestAttemptsDoNotOverlap(t *testing.T) {
	withBackend(t, false, func(b *backend) {
		b.overload()
		<-b.call(time.Second)
		b.makeSlow(1)
		time.Sleep(2 * minKeep)
		next := b.call(time.Hour)
		b.wantRunning() // Attempt 1 has been ended, and has not returned.
		b.grant(1)
		b.wantRunning(2)
		if granted := b.grant(2); (<-next).tenure != granted {
			t.Error("the call did not get its own attempt's tenure")
		}
	})
}

func TestIdleLineIsForgotten(t *testing.T) {
	withBackend(t, false, func(b *backend) {
		b.overload()
		<-b.call(time.Second)
		time.Sleep(overloadFor + time.Second)
		b.lines.mu.Lock()
		defer b.lines.mu.Unlock()
		if n := len(b.lines.byResource); n > 0 {
			t.Errorf("%d lines are left", n)
		}
	})
}

func TestClosingEndsAKeptAttempt(t *testing.T) {
	withBackend(t, false, func(b *backend) {
		b.overload()
		<-b.call(time.Second)
		b.close(ownership.ErrClosed)
		b.wantRunning()
	})
}
