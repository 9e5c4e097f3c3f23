package ownership

import (
	"context"
	"iter"
)

// Ownership grants tenures. Packages cassandra, kafka and memory implement it, and pass package ownershiptest. All
// methods are safe for concurrent use and return when ctx ends.
type Ownership interface {
	// Acquire waits until this process owns the resource. It retries backend errors and reports them to
	// [HookTrouble]. It fails only with the error of ctx, [ErrClosed] or [ErrInvalid], which includes
	// [ErrQueueFull]. If ctx ends, a claim in flight is undone in the background.
	Acquire(ctx context.Context, resource string) (*Tenure, error)

	// TryAcquire makes one attempt. If the resource is held, even by this process, the error is a *[HeldError]. It
	// does not join the queue, and may wait briefly for a waiter to take a resource that has just become vacant.
	// [ErrUnknown] means that ctx ended, or the backend did not answer in time, with the claim in flight. The claim
	// is undone in the background, and the call can be repeated.
	TryAcquire(ctx context.Context, resource string) (*Tenure, error)

	// Holder returns the resource's holder. A vacant resource is not an error. On Cassandra and in memory the read
	// is linearizable. On Kafka it is eventually consistent.
	// Never use Holder to decide whether to write.
	Holder(ctx context.Context, resource string) (Holder, error)

	// Watch yields the current holder and then each change, including a revocation, until ctx ends. A slow reader
	// may miss intermediate states, but gets the latest, and never an older state after a newer one. The watch
	// continues after yielding an error, except [ErrClosed] and [ErrInvalid].
	Watch(ctx context.Context, resource string) iter.Seq2[Holder, error]

	// Close cancels all work, waits for it to end and releases the grants. Work ends when its body of [Run]
	// returns or its tenure's Release is called. Until then it can still commit; see [Tenure.CanCommit]. Close
	// waits for a tenure at most until its Deadline, which renewals extend to the end of [Timing].Drain. If ctx or
	// Drain ends before the Deadline, the remaining grants expire with the session, and the error is [ErrDraining].
	// Within the same limits, it waits for the interrupted writes of its tenures to a Cassandra journal.
	// Close is idempotent and leaves no goroutine.
	Close(ctx context.Context) error
}
