package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// TakeOver makes the tenure's process the only one that can write in the name of the
// slot: it ends the old owner's transaction, if one is open. Only then may anything be
// read that writes are to be based on, for until then the old owner's can still be
// committed. Read with kgo.FetchIsolationLevel(kgo.ReadCommitted()).
//
// The tenure must be one of the fence's Ownership. A second call for one tenure
// replaces the Writer of the first.
func (f *Fence) TakeOver(ctx context.Context, t *ownership.Tenure) (*Writer, error) {
	if ctx == nil || t == nil {
		return nil, ownership.Invalid("ctx or tenure", "nil", "must not be nil", "pass the tenure that Acquire returned")
	}
	g := f.own.grantOf(t)
	if g == nil {
		if err := t.Err(); err != nil {
			return nil, fmt.Errorf("taking over the transactional id of %s: %w", t.Resource(), err)
		}
		return nil, ownership.Invalid("tenure", t.Resource(), "must be one of the Ownership that the fence was made of", "pass the tenure that its Acquire returned")
	}
	// Checked, taken over, checked again: a process that slept in between has fenced
	// the owner, without harm, and must not believe.
	if err := t.CanCommit(); err != nil {
		return nil, err
	}
	w, err := f.takeOver(ctx, g, g.slot.name)
	if err != nil {
		return nil, err
	}
	if err := t.CanCommit(); err != nil {
		return nil, err
	}
	return w, nil
}

// takeOver is TakeOver for a tenure that may still be Acquiring.
func (f *Fence) takeOver(ctx context.Context, g standing, slot string) (*Writer, error) {
	w := newWriter(f, g, f.group+"/"+slot)
	if !f.begin() {
		return nil, fmt.Errorf("taking over %s: %w", w.where, ownership.ErrClosed)
	}
	defer f.senders.Done()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(f.running, func() { cancel(ownership.ErrClosed) })()

	verdict, err := w.install(ctx)
	f.report(w.stamp, verdict, err)
	if err != nil {
		w.setBroken(err)
		return nil, fmt.Errorf("taking over %s: %w", w.where, err)
	}
	return w, nil
}

// install attaches w to the slot's producer and fences every other process.
func (w *Writer) install(ctx context.Context) (fence.Verdict, error) {
	// Takeovers of one id run one at a time, or the newer Writer could get the older epoch.
	users := w.f.producers.get(w.txnID)
	if err := users.takeover.lock(ctx); err != nil {
		return fence.NotApplied, err
	}
	defer users.takeover.unlock()
	if finished(w.tenure) { // It must not replace the Writer of a newer tenure.
		return fence.NotApplied, w.tenure.Err()
	}
	users.attach(w)
	if err := w.lockProducer(ctx); err != nil {
		return fence.NotApplied, err
	}
	defer w.producer.turn.unlock()
	if p := w.producer; p.usable {
		// Another name has fenced earlier owners already. An epoch bump still waits until this name's
		// last commit is visible, and if it is interrupted the other names can repeat it.
		p.mustInit = true
		switch err := w.bumpEpoch(ctx, &txn{}); {
		case err == nil:
			return fence.Accepted, nil
		case meaningOfError(err) != fenced:
			return fence.NotApplied, err
		}
	}
	return w.fenceOthers(ctx)
}

// fenceOthers sends an unconditional InitProducerID, which also ends any open transaction.
func (w *Writer) fenceOthers(ctx context.Context) (fence.Verdict, error) {
	var pace pace
	var unknown error // The first attempt that may have been applied.
	fail := func(err error) (fence.Verdict, error) {
		if unknown != nil {
			return fence.Unknown, fmt.Errorf("%w: %w", ownership.ErrUnknown, err)
		}
		return fence.NotApplied, err
	}
	for !finished(w.tenure) {
		err := w.initProducer(ctx, -1, -1)
		if err == nil {
			if unknown != nil {
				w.tellUnknown("take over", unknown, ownership.Applied)
			}
			return fence.Accepted, nil
		}
		if unknown == nil && (meaningOfError(err) == transient || unforeseen(err)) {
			unknown = err
			w.tellUnknown("take over", err, ownership.Unknown)
		}
		if meaningOfError(err) != transient {
			return fail(err)
		}
		if waited := pace.wait(ctx); waited != nil {
			if errors.Is(err, kerr.ConcurrentTransactions) {
				err = fmt.Errorf("the previous owner's transaction is still being ended: %w", err)
			}
			return fail(fmt.Errorf("%w: %w", waited, err))
		}
	}
	return fail(w.tenure.Err())
}
