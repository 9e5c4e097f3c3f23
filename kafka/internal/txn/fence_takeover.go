package txn

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// TakeOverSlot fences the earlier owners of a slot and returns a Writer. The tenure may still be Acquiring.
func (f *Fence) TakeOverSlot(ctx context.Context, g mode.Grant, slot string) (*Writer, error) {
	w := newWriter(f, g, f.transactionalID(slot))
	return f.installWriter(ctx, w, f.producers.get(w.txnID), noLimit)
}

// TryTakeOverSlot is TakeOverSlot, but stops retrying a request after three request timeouts, so that the caller can report the delay and
// then try again.
func (f *Fence) TryTakeOverSlot(ctx context.Context, g mode.Grant, slot string) (*Writer, error) {
	w := newWriter(f, g, f.transactionalID(slot))
	return f.installWriter(ctx, w, f.producers.get(w.txnID), 3*f.client.Timeout)
}

func (f *Fence) transactionalID(name string) string { return f.client.Group + "/" + name }

func (f *Fence) installWriter(ctx context.Context, w *Writer, users *producerUsers, limit time.Duration) (*Writer, error) {
	if !f.addSender() {
		return nil, fmt.Errorf("taking over %s: %w", w.label, ownership.ErrClosed)
	}
	defer f.senders.Done()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(f.running, func() { cancel(ownership.ErrClosed) })()

	defer storewatch.WatchWithoutProbe(ctx, w.server, w.label)()
	verdict, err := w.install(ctx, users, limit)
	ReportVerdict(ctx, f.hooks, w.tenure, verdict, err, 0)
	if err != nil {
		w.queue.Break(err)
		return nil, fmt.Errorf("taking over %s: %w", w.label, err)
	}
	w.server.Answered()
	w.server = &storewatch.Server{}
	return w, nil
}

// install attaches w to the slot's producer and fences every other process. It retries its requests for at most limit.
func (w *Writer) install(ctx context.Context, users *producerUsers, limit time.Duration) (fence.Verdict, error) {
	// Takeovers of one id run one at a time, or the newer Writer could get the older epoch.
	if err := users.takeover.Lock(ctx); err != nil {
		return fence.NotApplied, err
	}
	defer users.takeover.Unlock()
	if mode.Finished(w.tenure) { // It must not replace the Writer of a newer tenure.
		return fence.NotApplied, w.tenure.Err()
	}
	users.attach(w)
	if err := w.lockProducer(ctx); err != nil {
		return fence.NotApplied, err
	}
	defer w.producer.turn.Unlock()
	w.watchMarkers() // An earlier tenure may have left unconfirmed markers.
	takeover := &transaction{timeout: w.f.timeoutFor(0)}
	done, err := w.f.admission.admit(ctx, takeover)
	if err != nil {
		return fence.NotApplied, err
	}
	defer done()
	if p := w.producer; p.usable {
		// The Writer of another name in this slot has fenced the earlier owners already. The epoch is still bumped, because that waits
		// until this name's last commit is visible. If the bump is interrupted, the Writers of the other names can repeat the bump.
		p.needsEpoch = true
		switch err := w.bumpEpoch(ctx, takeover, limit); {
		case err == nil:
			return fence.Accepted, nil
		case txnclient.Classify(err) != txnclient.Fenced:
			return fence.NotApplied, err
		}
	}
	return w.fenceOthers(ctx, takeover, limit)
}

// fenceOthers sends an unconditional InitProducerID, which also ends any open transaction.
func (w *Writer) fenceOthers(ctx context.Context, takeover *transaction, limit time.Duration) (fence.Verdict, error) {
	backoff := newRequestBackoff(limit)
	var unknown error // An attempt that may have been applied.
	report := unknownReport{op: fence.OpTakeOver}
	fail := func(err error) (fence.Verdict, error) {
		if unknown != nil {
			return fence.Unknown, fmt.Errorf("%w: %w", ownership.ErrUnknown, err)
		}
		return fence.NotApplied, err
	}
	for !mode.Finished(w.tenure) {
		err := w.initProducer(ctx, txnclient.AnyEpoch(w.txnID), takeover.timeout)
		if err == nil {
			report.resolved(w, ownership.Applied)
			return fence.Accepted, nil
		}
		if txnclient.Classify(err) == txnclient.Transient || txnclient.Unexpected(err) {
			unknown = err
			if !interrupted(ctx, w.tenure) {
				report.failed(w, err)
				w.server.Failed(time.Now(), err)
			}
		}
		if txnclient.Classify(err) != txnclient.Transient {
			return fail(err)
		}
		if w.isPersistent(&backoff) || isSilence(err) {
			takeover.admitted.End()
		}
		if cancelled := backoff.wait(ctx); cancelled != nil {
			if errors.Is(err, kerr.ConcurrentTransactions) {
				err = fmt.Errorf("the previous owner's transaction is still being ended: %w", err)
			}
			return fail(fmt.Errorf("%w: %w", cancelled, err))
		}
	}
	return fail(w.tenure.Err())
}
