package ownership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// LockResult says whether [WithLock], [TryWithLock] or [WithLocks] has called its function, and whether the lock was held
// throughout.
type LockResult uint8

const (
	// RanInDoubt means that the function was called, but the tenure was Suspect or Lost before it returned. Another process may
	// have had the lock meanwhile. The function may have done none, some or all of its work.
	RanInDoubt LockResult = iota
	// Ran means that the function was called, and that the lock was held until it returned.
	Ran
	// NotRun means that the function was not called, so the call can safely be repeated.
	NotRun
)

// String returns "ran in doubt", "ran" or "not run".
func (r LockResult) String() string {
	switch r {
	case RanInDoubt:
		return "ran in doubt"
	case Ran:
		return "ran"
	case NotRun:
		return "not run"
	}
	return fmt.Sprintf("LockResult(%d)", uint8(r))
}

// WithLock acquires resource, calls body at most once, and releases the resource. Use it for work on demand, such as a request.
//
// maxWait limits only the wait for the lock, which includes any outage of the backend. With 0, the wait lasts as long as ctx.
// To skip the work if the lock is busy, use [TryWithLock]. ctx limits both the wait and body. The context of body also ends when
// the tenure leaves Held, with a *[NotHeldError] as the cause. body must then return promptly, with an error unless it has
// finished its work.
//
// The error is nil only if body has returned nil and the lock was held throughout. The result says what an error means:
//
//   - [NotRun]: the error says why the lock was not acquired. It matches [context.DeadlineExceeded] after maxWait, or else the
//     cause of ctx, [ErrClosed], [ErrQueueFull] or [ErrInvalid]. It also matches [ErrHeld] if the call has waited for other
//     users of the lock, and the backend was not failing.
//   - [Ran]: the error is body's own, unchanged.
//   - [RanInDoubt]: the error matches [ErrNotHeld], and body's error if there is one. A fenced write that was accepted stands.
//
// WithLock waits for up to 2 s for the release, which then continues in the background. If body panics, WithLock releases the
// resource and the panic continues.
//
// Locks are not reentrant. If ctx derives from that of a running body which holds resource, WithLock fails at once with [ErrInvalid].
func WithLock(ctx context.Context, own Ownership, resource string, maxWait time.Duration, body func(ctx context.Context, t *Tenure) error) (LockResult, error) {
	if err := errors.Join(checkRun(ctx, own, resource, body), checkMaxWait(maxWait)); err != nil {
		return NotRun, err
	}
	l := lockRequest{own: own, resources: []string{resource}, maxWait: maxWait, body: withFirst(body)}
	return l.run(ctx)
}

// TryWithLock is [WithLock] with one attempt, as [Ownership].TryAcquire makes it. It waits for the backend's answer, but not for
// a holder, so give ctx a deadline for outages. If the lock is busy, the result is [NotRun] and the error matches [ErrHeld].
func TryWithLock(ctx context.Context, own Ownership, resource string, body func(ctx context.Context, t *Tenure) error) (LockResult, error) {
	if err := checkRun(ctx, own, resource, body); err != nil {
		return NotRun, err
	}
	l := lockRequest{own: own, resources: []string{resource}, once: true, body: withFirst(body)}
	return l.run(ctx)
}

// WithLocks is [WithLock] for 1 to 1,000 resources. It calls body while it holds all of them, and releases all that it has
// acquired, whatever the result. tenures[i] is the tenure of resources[i]; a name that is repeated is locked once. maxWait limits
// the whole wait. The context of body ends when any of the tenures leaves Held.
//
// WithLocks acquires the resources one by one, in the order of their names, so its calls cannot deadlock. A body that takes a
// further lock gives that guarantee up. In Kafka's slot mode no process may ever get all the resources, so the error is [ErrInvalid].
func WithLocks(ctx context.Context, own Ownership, resources []string, maxWait time.Duration, body func(ctx context.Context, tenures []*Tenure) error) (LockResult, error) {
	if err := errors.Join(checkCall(ctx, own, body != nil), checkResources(resources), checkMaxWait(maxWait)); err != nil {
		return NotRun, err
	}
	asked := slices.Clone(resources)
	sorted := slices.Compact(slices.Sorted(slices.Values(asked)))
	inOrderAsked := func(ctx context.Context, held []*Tenure) error {
		tenures := make([]*Tenure, len(asked))
		for i, resource := range asked {
			position, _ := slices.BinarySearch(sorted, resource)
			tenures[i] = held[position]
		}
		return body(ctx, tenures)
	}
	l := lockRequest{own: own, resources: sorted, several: true, maxWait: maxWait, body: inOrderAsked}
	return l.run(ctx)
}

func withFirst(body func(context.Context, *Tenure) error) func(context.Context, []*Tenure) error {
	return func(ctx context.Context, tenures []*Tenure) error { return body(ctx, tenures[0]) }
}

func checkMaxWait(maxWait time.Duration) error {
	if maxWait < 0 {
		return Invalid("maxWait", maxWait, "must not be negative", "pass 0 to wait for as long as ctx lasts, or use TryWithLock for one attempt")
	}
	return nil
}

const maxLocksPerCall = 1000

// checkResources reports only the first invalid name, which keeps the error short.
func checkResources(resources []string) error {
	if n := len(resources); n == 0 || n > maxLocksPerCall {
		return Invalid("the number of resources", n, fmt.Sprintf("must be between 1 and %d", maxLocksPerCall), "pass each name that the work needs, and split larger work")
	}
	for i, resource := range resources {
		if err := checkName(fmt.Sprintf("resources[%d]", i), resource, MaxResource); err != nil {
			return err
		}
	}
	return nil
}
