package ownership

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/base/storewatch"
)

// Run acquires resource and runs body while it is held, until body finishes. Use it for leader election. It can call
// body more than once, so use [WithLock] for a request.
//
//   - The context of body has the values of ctx. It is cancelled when the tenure leaves Held, with a
//     *[NotHeldError] as the cause, and Run then ignores what body returns.
//   - If a Suspect tenure is confirmed, Run restarts body with the same token. After a loss it acquires the
//     resource again, with backoff, and restarts body with a higher token.
//   - If body returns an error that matches [ErrRecoverable], Run reports it to OnTrouble, and restarts body with
//     backoff and the same token.
//   - If body keeps returning such errors for 30 s, or its fenced writes keep failing for that long, Run lets another
//     process try. It cancels body, releases the tenure when body has returned, and queues again. A body that has not
//     returned after 15 s loses the tenure. In Kafka's slot mode a release would move nothing, so Run only reports the
//     failure. A write that waits, as for a lock, is not failing. Each cancellation of a running body doubles the 30 s.
//   - A success ends those 30 s, and resets them. That is an accepted fenced write, a call of [Tenure.Progress], or 30 s without an
//     error or a waiting call.
//   - Run sees the fenced calls that use the context of body or of its tenure. A timeout of such a call is an error, but a SQL fence
//     reports one only if it cannot connect. For that, a driver other than pgx needs a spare connection in its pool.
//   - If body returns anything else while its context is alive, Run releases the tenure and returns body's result without a
//     retry. Another process can then acquire the resource, so use package schedule for a periodic job.
//   - If [Tenure.Release] is called while the tenure is Held, Run returns body's result. In other states Release
//     ends only that tenure, and Run acquires again.
//   - Run returns the cause of ctx when ctx ends, and [ErrClosed] when own is closed. It first waits for body, and
//     for up to 10 s for the release.
//   - Two calls for one resource of one Ownership never run their bodies at once, even if the first ignores its
//     context. A call by body for its own resource returns [ErrInvalid].
//
// Invalid arguments return [ErrInvalid]. If body panics, Run releases the tenure and the panic continues.
func Run(ctx context.Context, own Ownership, resource string, body func(ctx context.Context, t *Tenure) error) error {
	if err := checkRun(ctx, own, resource, body); err != nil {
		return err
	}
	if err := refuseNesting(ctx, own, resource); err != nil {
		return err
	}
	turn := useTurn(own, resource)
	defer turn.leave()
	backoff := newRunBackoff()
	leader := &leader{body: body}
	for {
		began := time.Now()
		t, err := own.Acquire(ctx, resource)
		if err != nil && ctx.Err() != nil {
			return endedBy(ctx, err)
		}
		final := errors.Is(err, ErrInvalid) && !canRecover(err)
		if err == nil {
			began = time.Now()
			final, err = serve(ctx, t, turn, leader)
		}
		if err == errTurnTaken {
			if err := turn.awaitFree(ctx); err != nil {
				return err
			}
			continue
		}
		if errors.Is(err, errNoSuccess) {
			awaitSuccessor(ctx, own, t)
		} else if final || errors.Is(err, ErrClosed) {
			return err
		}
		if time.Since(began) >= maxBackoff { // a tenure that is lost at once counts as a failure
			backoff.Reset()
		}
		if cause := backoff.Wait(ctx); cause != nil {
			return withRetried(cause, err)
		}
	}
}

// endedBy returns the cause of ctx together with what Acquire was waiting for, so that the caller can tell an outage
// from a held resource.
func endedBy(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); !errors.Is(err, cause) {
		return fmt.Errorf("%w: %w", cause, err)
	}
	return err
}

func checkRun(ctx context.Context, own Ownership, resource string, body func(context.Context, *Tenure) error) error {
	return errors.Join(checkCall(ctx, own, body != nil), CheckResource(resource))
}

func checkCall(ctx context.Context, own Ownership, hasBody bool) error {
	var faults []error
	if ctx == nil {
		faults = append(faults, errNilContext)
	}
	if v := reflect.ValueOf(own); own == nil || v.Kind() == reflect.Pointer && v.IsNil() {
		faults = append(faults, Invalid("own", "nil", "must be an Ownership", "open one with an adapter"))
	}
	if !hasBody {
		faults = append(faults, errNilBody)
	}
	return errors.Join(faults...)
}

// releaseTimeout bounds how long Run waits for a release. After that the release continues in the background.
const releaseTimeout = 10 * time.Second

// serve runs body under one tenure and then releases it. finished reports that body returned by itself. Otherwise
// err says why it was stopped.
func serve(ctx context.Context, t *Tenure, turn *turnUser, leader *leader) (finished bool, err error) {
	defer releaseWithin(ctx, releaseTimeout, t) // Release only after body has ended, or the next owner would run beside it.
	if err := turn.take(ctx, t); err != nil {
		return false, err
	}
	return leader.serve(ctx, t)
}

// releaseWithin releases the tenures concurrently, and waits for at most limit, even if ctx has ended.
func releaseWithin(ctx context.Context, limit time.Duration, tenures ...*Tenure) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	for _, t := range tenures {
		t.beginRelease()
	}
	for _, t := range tenures {
		_ = t.Release(ctx)
	}
}

var errNilBody = Invalid("body", "nil", "must be a function", "pass the work to do while the resource is held")

func servePeriods(ctx context.Context, t *Tenure, body func(context.Context, *Tenure) error) (finished bool, err error) {
	for {
		if err := t.awaitHeld(ctx); err != nil {
			return false, err
		}
		if finished, err := servePeriod(ctx, t, body); finished {
			return true, err
		}
	}
}

func servePeriod(ctx context.Context, t *Tenure, body func(context.Context, *Tenure) error) (finished bool, err error) {
	held, ok := t.begin()
	if !ok {
		return false, nil
	}
	defer t.end()
	if monitor := storewatch.MonitorOf(ctx); monitor != nil {
		t.monitor.Store(monitor)
		defer loseIfIgnored(ctx, t)()
	}
	work, cancel := context.WithCancelCause(context.WithValue(ctx, bodyKey{t}, true))
	defer cancel(nil)
	stop := context.AfterFunc(held, func() { cancel(context.Cause(held)) })
	defer stop()
	running := &bodyContext{Context: work, cancel: cancel, parent: ctx, held: held, tenure: t}
	defer running.returned.Store(true)
	err = body(running, t)
	// A body has finished only if its context was alive when it returned; otherwise it may have been interrupted.
	// The check reads the clock, because the cancellation can be late. An explicit release also counts as finishing,
	// or a body with "defer t.Release(ctx)" would restart for ever.
	return ctx.Err() == nil && (held.Err() == nil || t.releasedByOwner()), err
}

// bodyContext is Run's context, which also ends when the tenure leaves Held. Its Err checks the tenure directly, so
// work that was paused sees the cancellation at once.
type bodyContext struct {
	context.Context
	cancel   context.CancelCauseFunc
	parent   context.Context
	held     context.Context
	tenure   *Tenure
	returned atomic.Bool
}

// Value answers a holdsKey for as long as the body runs.
func (c *bodyContext) Value(key any) any {
	if c.tenure.matches(key) && !c.returned.Load() {
		return true
	}
	return c.Context.Value(key)
}

func (c *bodyContext) Err() error {
	if c.held.Err() != nil {
		c.cancel(context.Cause(c.held))
	}
	_ = c.parent.Err() // If that is the context of another tenure's body, this checks that tenure too.
	return c.Context.Err()
}
