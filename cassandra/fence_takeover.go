package cassandra

import (
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// TakeOver installs the tenure's token in a partition, which may be empty, and returns its writer. key is the
// partition key, in column order. Read state only afterwards, with [Writer.Query], because the previous owner can
// write until then.
//
// TakeOver retries outages while ctx and the tenure last. The error is a *[fence.StaleError] if a higher token is
// installed. The writer sends nothing unless the tenure can commit; see [ownership.Tenure.CanCommit].
func (f *Fence) TakeOver(ctx context.Context, t *ownership.Tenure, key ...any) (*Writer, error) {
	if t == nil {
		return nil, ownership.Invalid("tenure", "nil", "must not be nil", "use TakeOverAs if you have only a stamp")
	}
	return f.takeOver(ctx, fence.StampOf(t), t, key)
}

// TakeOverAs is TakeOver for a stamp received from elsewhere, such as another process. Without a tenure, only the
// fence stops late writes, and only the context ends retries.
func (f *Fence) TakeOverAs(ctx context.Context, stamp fence.Stamp, key ...any) (*Writer, error) {
	return f.takeOver(ctx, stamp, nil, key)
}

func (f *Fence) takeOver(ctx context.Context, stamp fence.Stamp, t *ownership.Tenure, key []any) (*Writer, error) {
	if err := errors.Join(stamp.Validate(), checkContext(ctx)); err != nil {
		_, keyErr := f.partitionKey(key...)
		return nil, fmt.Errorf("taking over a partition of %s: %w", f.name(), errors.Join(err, keyErr))
	}
	endWait := storewatch.Wait(ctx)
	defer endWait()
	ctx = f.client.OnLeaseSession(ctx)
	w := &Writer{f: f, stamp: stamp, tenure: t, location: fmt.Sprintf("%s partition %s", f.name(), formatKey(key))}
	if !f.cfg.Observe { // Observe mode refuses nothing, so it ends no tenure.
		w.identity = writeguard.NewIdentity(stamp, t)
	}
	defer w.watch(ctx)()
	access.Of(&w.writerAccess).w = w
	w.queue = groupcommit.New(w.queueConfig())
	verdict := fence.NotApplied
	schema, err := w.locate(ctx, key)
	if errors.Is(err, ErrStatement) {
		return nil, fmt.Errorf("taking over a partition of %s: %w", f.name(), err)
	}
	if err == nil {
		defer w.prepareTakeover(ctx)()
		verdict, err = w.takeOver(ctx)
		w.schemaVerified = schema.isFresh(f.clock.Now())
	}
	w.reportVerdict(verdict, err, 0)
	if err == nil && w.batchToken > stamp.Token {
		f.reportObserved(stamp, fence.Stale, fmt.Errorf("taking over %s: %w", w.location, w.staleError(w.batchToken, ownership.Unknown)))
	}
	if err != nil {
		return nil, writeguard.ReportFailure(ctx, fmt.Errorf("taking over %s: %w", w.location, markRecoverable(err)))
	}
	w.identity.RecordTakeover(w.location)
	endWait()
	storewatch.Answered(ctx)
	return w, nil
}

// takeOver installs the token and reads the sequence number.
func (w *Writer) takeOver(ctx context.Context) (verdict fence.Verdict, _ error) {
	var (
		retries      retrier
		first        = w.f.newPartitions.Load() >= newPartitionStreak // there is no fence yet; a wrong guess costs one request
		unknownCause error                                            // set once an attempt has had an unknown outcome
	)
	w.batchToken = w.stamp.Token
	w.schemaVerified = false
	defer func() {
		// Stale resolves nothing: the token may have been installed before the higher one.
		if verdict == fence.Accepted && unknownCause != nil {
			w.reportUnknown(fence.OpTakeOver, nil, ownership.Applied)
		}
	}()
	// After an unknown outcome, no later failure proves that the token was not installed.
	fail := func(err error) (fence.Verdict, error) {
		if unknownCause != nil {
			return fence.Unknown, unknownError(unknownCause, err)
		}
		return fence.NotApplied, err
	}
	if ctx.Err() != nil {
		return fence.NotApplied, cqlclient.ContextError(ctx)
	}
	for {
		if err := w.enforceHeld(); err != nil {
			return fail(err)
		}
		r := w.partition.installToken(retries.pace(ctx), w.stamp.Token, first)
		if r.state.fence != nil || r.outcome == ownership.Applied && !first {
			w.f.newPartitions.Store(0)
		}
		switch {
		case r.outcome == ownership.Applied && first:
			w.seq = 0
			w.foundEmpty = r.empty
			w.f.newPartitions.Add(1)
			access.Of(w).IsFirstOwner = true
			return fence.Accepted, nil
		case r.outcome == ownership.Applied:
			return w.readSequence(ctx, false)
		case r.outcome == ownership.NotApplied && r.err == nil:
			switch current := r.state.token(); {
			case r.state.fence == nil:
				first = true
			case current > w.stamp.Token && w.f.cfg.Observe:
				w.batchToken = current
				return w.readSequence(ctx, false)
			case current > w.stamp.Token:
				return fence.Stale, w.staleError(current, ownership.Unknown)
			case current == w.stamp.Token:
				return w.readSequence(ctx, true)
			default: // a lower token appeared after the fence was seen as null
				first = false
			}
			continue
		}
		if r.outcome == ownership.Unknown {
			if unknownCause == nil {
				w.reportUnknown(fence.OpTakeOver, r.err, ownership.Unknown)
			}
			unknownCause = r.err
		}
		if err := w.awaitRetry(ctx, &retries, r.err); err != nil {
			return fail(err)
		}
	}
}

// readSequence reads the sequence number under the installed token. With sameToken, an earlier writer may have a
// batch in flight, so it advances the sequence to exclude that batch. The token is installed, so no failure is
// NotApplied.
func (w *Writer) readSequence(ctx context.Context, sameToken bool) (fence.Verdict, error) {
	var retries retrier
	batch := w.newBatchID()
	for {
		current, err := w.partition.readFence(retries.pace(ctx))
		if err == nil {
			switch {
			case current.fence == nil || current.token() < w.batchToken:
				return fence.Unknown, unknownError(nil, ErrFenceGone)
			case current.token() > w.batchToken && w.f.cfg.Observe:
				w.batchToken, sameToken = current.token(), false
				continue
			case current.token() > w.batchToken:
				return fence.Stale, w.staleError(current.token(), ownership.Unknown)
			case current.seq != nil && (!sameToken || current.batch != nil && *current.batch == batch):
				w.seq = *current.seq
				return fence.Accepted, nil
			}
			if err := w.identity.CheckTakeover(w.location, current.tag(), ErrRival); err != nil {
				return fence.Unknown, unknownError(nil, err)
			}
			var next int64
			if current.seq != nil {
				next = *current.seq + 1
			}
			r := w.partition.advance(retries.pace(ctx), w.batchToken, current.seq, next, batch, nil)
			if r.outcome == ownership.Applied {
				w.seq = next
				return fence.Accepted, nil
			}
			err = r.err
		}
		if err := w.awaitRetry(ctx, &retries, err); err != nil {
			return fence.Unknown, unknownError(nil, err)
		}
	}
}

// newPartitionStreak is the number of consecutive new partitions after which a takeover expects another one.
const newPartitionStreak = 3
