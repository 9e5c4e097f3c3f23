package ownership

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/retry"
)

// Run acquires resource and runs body while it is held, until body finishes. Use it for leader election.
//
//   - The context of body has the values of ctx. It is cancelled when the tenure leaves Held, with a
//     *[NotHeldError] as the cause, and Run then ignores what body returns.
//   - If a Suspect tenure is confirmed, Run restarts body with the same token. After a loss it acquires the
//     resource again, with backoff, and restarts body with a higher token.
//   - If body returns while its context is alive, Run releases the tenure and returns body's result without a
//     retry. Another process can then acquire the resource, so a periodic job should wait inside body.
//   - If [Tenure.Release] is called while the tenure is Held, Run returns body's result. In other states Release
//     ends only that tenure, and Run acquires again.
//   - Run returns the cause of ctx when ctx ends, and [ErrClosed] when own is closed. It first waits for body, and
//     for up to 10 s for the release.
//   - Two calls for one resource of one Ownership never run their bodies at once, even if the first ignores its
//     context. So body must not call Run for its own resource.
//
// Invalid arguments return [ErrInvalid]. If body panics, Run releases the tenure and the panic continues.
func Run(ctx context.Context, own Ownership, resource string, body func(ctx context.Context, t *Tenure) error) error {
	if err := checkRun(ctx, own, resource, body); err != nil {
		return err
	}
	leave, err := enter(ctx, own, resource)
	if err != nil {
		return err
	}
	defer leave()
	backoff := retry.Backoff{Min: 100 * time.Millisecond, Max: maxBackoff}
	for {
		began := time.Now()
		t, err := own.Acquire(ctx, resource)
		if err != nil && ctx.Err() != nil {
			return endedBy(ctx, err)
		}
		final := errors.Is(err, ErrInvalid)
		if err == nil {
			began = time.Now()
			final, err = serve(ctx, t, body)
		}
		if final || errors.Is(err, ErrClosed) {
			return err
		}
		if time.Since(began) >= maxBackoff { // a tenure that is lost at once counts as a failure
			backoff.Reset()
		}
		if err := backoff.Wait(ctx); err != nil {
			return err
		}
	}
}

// endedBy returns why ctx ended and, so that a wait in vain can be told from one
// behind an owner, what Acquire was waiting for.
func endedBy(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); !errors.Is(err, cause) {
		return fmt.Errorf("%w: %w", cause, err)
	}
	return err
}

func checkRun(ctx context.Context, own Ownership, resource string, body func(context.Context, *Tenure) error) error {
	var faults []error
	if ctx == nil {
		faults = append(faults, errNilContext)
	}
	if v := reflect.ValueOf(own); own == nil || v.Kind() == reflect.Pointer && v.IsNil() {
		faults = append(faults, Invalid("own", "nil", "must be an Ownership", "open one with an adapter"))
	}
	if body == nil {
		faults = append(faults, errNilBody)
	}
	return errors.Join(append(faults, CheckResource(resource))...)
}

// releaseTimeout bounds how long Run waits for a release to be confirmed. What
// is not confirmed by then goes on in the background.
const releaseTimeout = 10 * time.Second

// serve runs body through all periods of one tenure. finished says that body
// came to its own end; otherwise err says why it is not to go on.
func serve(ctx context.Context, t *Tenure, body func(context.Context, *Tenure) error) (finished bool, err error) {
	defer func() {
		// Only here, after body has returned or panicked: work stops before
		// release (DESIGN 2.6). Not under ctx, which may have ended already.
		release, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
		defer cancel()
		_ = t.Release(release)
	}()
	return servePeriods(ctx, t, body)
}

// Run runs body under this tenure, as the package's [Run] does: it cancels body when the tenure is not Held, and restarts
// it when the tenure is Held again. It is for tenures that were acquired in bulk. It returns body's result if body
// finishes, a *[NotHeldError] if the tenure ends, or the cause of ctx. The caller must then call [Tenure.Release].
func (t *Tenure) Run(ctx context.Context, body func(ctx context.Context, t *Tenure) error) error {
	if ctx == nil {
		return errNilContext
	}
	if body == nil {
		return errNilBody
	}
	_, err := servePeriods(ctx, t, body)
	return err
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
	work, cancel := context.WithCancelCause(context.WithValue(ctx, bodyKey{t}, true))
	defer cancel(nil)
	stop := context.AfterFunc(held, func() { cancel(context.Cause(held)) })
	defer stop()
	err = body(&bodyContext{Context: work, cancel: cancel, held: held}, t)
	// A body that returns as its context ends cannot be told from one that gave
	// up because of it, so only a context that is alive, by the clock and not by
	// a callback that may be late, makes its return an end of its own. A release
	// is the exception: it was asked for, so "defer t.Release(ctx)" in a body
	// must not make it run for ever.
	return ctx.Err() == nil && (held.Err() == nil || t.gaveBack()), err
}

// bodyContext carries the values and the end of Run's own context and ends with
// the period of Held. Its Err does not wait for the callback that links the two,
// so work that slept is told at once.
type bodyContext struct {
	context.Context
	cancel context.CancelCauseFunc
	held   context.Context
}

func (c *bodyContext) Err() error {
	if c.held.Err() != nil {
		c.cancel(context.Cause(c.held))
	}
	return c.Context.Err()
}

// enter makes calls of Run for one resource of one Ownership take turns.
func enter(ctx context.Context, own Ownership, resource string) (leave func(), err error) {
	if !reflect.ValueOf(own).Comparable() {
		return func() {}, nil // no identity to tell it by; the authority still arbitrates
	}
	key := turnKey{own, resource}
	for {
		mine := make(chan struct{})
		other, taken := turns.LoadOrStore(key, mine)
		if !taken {
			return func() {
				turns.Delete(key)
				close(mine)
			}, nil
		}
		if err := awaitTurn(ctx, own, resource, other.(chan struct{})); err != nil {
			return nil, err
		}
	}
}

// awaitTurn waits until the other call's turn is over. A body that ignores its
// context can make that long, also past a Close: a watch, which takes nothing and
// holds up nobody, tells of that.
func awaitTurn(ctx context.Context, own Ownership, resource string, over <-chan struct{}) error {
	watching, stop := context.WithCancel(ctx)
	closed := make(chan error, 1)
	var watch sync.WaitGroup
	watch.Go(func() {
		for _, err := range own.Watch(watching, resource) {
			if errors.Is(err, ErrClosed) {
				closed <- err
				return
			}
		}
	})
	defer watch.Wait()
	defer stop()
	select {
	case <-over:
		return nil
	case err := <-closed:
		return fmt.Errorf("waiting for another Run of %s to end: %w", resource, err)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

type turnKey struct {
	own      Ownership
	resource string
}

var turns sync.Map // turnKey → chan struct{}, closed when the turn ends

const maxBackoff = 5 * time.Second
