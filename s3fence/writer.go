package s3fence

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Writer writes to one fence under one token. It is safe for concurrent use. Uploads run in parallel, and writes one at a time.
type Writer struct {
	f        *Fence
	stamp    fence.Stamp
	identity writeguard.Identity
	outage   hookutil.Retries
	tenure   *ownership.Tenure // Nil after TakeOverAs.
	folder   folder
	stored   atomic.Pointer[storedHead] // This Writer's last known commit.
	uploads  uploads

	turn    chan struct{} // A lock for the fields below.
	pending *commit       // A commit whose outcome is unknown.
	// replacedBy is the head of another Writer, once one has been read. This Writer can then never write again.
	replacedBy *storedHead
}

// Snapshot returns the content after this Writer's takeover or last accepted write. It sends no request.
func (w *Writer) Snapshot() *Snapshot { return w.snapshotOf(w.stored.Load().head) }

func (w *Writer) snapshotOf(h head) *Snapshot {
	return &Snapshot{store: w.f.store, folder: w.folder, head: h}
}

// Write applies the changes that fn describes, atomically and together with the token check. It normally sends one request.
// The error is nil only for Accepted.
//
// Outages are retried while ctx and the tenure last. After a lost response, Write reads the outcome back. It returns Unknown
// if ctx or the tenure ends first; see [Writer.Settle].
func (w *Writer) Write(ctx context.Context, fn Func) (fence.Verdict, error) {
	return w.submit(ctx, fn, "", nil)
}

// Do is [Writer.Write] with an operation id. If this fence has recorded the id within Config.Retention, Do returns
// Duplicate and a nil error without calling fn.
func (w *Writer) Do(ctx context.Context, operation string, fn Func) (fence.Verdict, error) {
	invalid := checkName("operation", operation)
	if w != nil && w.f.cfg.Retention == 0 {
		invalid = ownership.Invalid("Retention", 0, "must be set to use operation ids", "set it above the longest redelivery delay")
	}
	return w.submit(ctx, fn, operation, invalid)
}

func (w *Writer) submit(ctx context.Context, fn Func, operation string, invalid error) (fence.Verdict, error) {
	if fn == nil {
		invalid = errors.Join(invalid, ownership.Invalid("fn", "nil", "must not be nil", "pass a function"))
	}
	if err := errors.Join(invalid, w.checkCall(ctx)); err != nil {
		return fence.NotApplied, err
	}
	defer storewatch.WatchWithoutProbe(ctx, &w.f.server, w.location())()
	start := time.Now()
	verdict, err := writeguard.Write(ctx, writeguard.Operation{Writer: w, ID: operation}, func() (fence.Verdict, error) {
		return w.write(ctx, fn, operation)
	})
	if err != nil {
		err = fmt.Errorf("writing through %s: %w", w.location(), markRecoverable(err))
	}
	w.reportVerdict(verdict, err, time.Since(start))
	return verdict, writeguard.ReportFailure(ctx, err)
}

func (w *Writer) checkCall(ctx context.Context) error {
	if w == nil || w.f == nil {
		return ownership.Invalid("Writer", "nil", "must come from TakeOver", "check the error that TakeOver returned")
	}
	if ctx == nil {
		return ctxutil.ErrNil
	}
	return nil
}

func (w *Writer) write(ctx context.Context, fn Func, operation string) (fence.Verdict, error) {
	ctx, stop := w.whileOwner(ctx)
	defer stop()
	if err := w.lockSettled(ctx); err != nil {
		return fence.NotApplied, err
	}
	defer w.unlock()
	if w.replacedBy != nil {
		return w.refusal(operation, false)
	}
	if current := w.stored.Load(); operation != "" && current.hasOperation(operation, current.clock.now()) {
		return w.confirmDuplicate(ctx, operation)
	}
	next, published, err := w.nextHead(fn, operation)
	if err != nil {
		return fence.NotApplied, err
	}
	return w.send(ctx, &commit{w: w, head: next, operation: operation, published: published})
}

// confirmDuplicate reads the head, because a former owner must get Stale instead.
func (w *Writer) confirmDuplicate(ctx context.Context, operation string) (fence.Verdict, error) {
	current, err := w.newRetrier(ctx).readHead(w.f.store, w.folder)
	if err != nil {
		return fence.NotApplied, err
	}
	if current.Commit == w.stored.Load().Commit {
		return fence.Duplicate, nil
	}
	w.replacedBy = &current
	return w.refusal(operation, true)
}

// refusal returns the verdict of a write that another Writer's head excludes. fresh says that this call has read that head.
func (w *Writer) refusal(operation string, fresh bool) (fence.Verdict, error) {
	other := w.replacedBy
	if other.Token < w.stamp.Token {
		return fence.NotApplied, ErrSuperseded
	}
	if other.Token == w.stamp.Token {
		return fence.NotApplied, w.identity.CheckRefusal(other.Tag, ErrSuperseded)
	}
	stale := w.staleError(other.head)
	switch {
	case operation != "" && other.hasOperation(operation, other.clock.now()):
		stale.Applied = ownership.Applied
	case operation == "" || fresh:
		stale.Applied = ownership.NotApplied
	}
	return fence.Stale, stale
}

func (w *Writer) location() string { return "s3://" + w.f.cfg.Bucket + "/" + w.folder.head() }

// lockSettled takes the lock and resolves the pending commit. After an error the lock is not held.
func (w *Writer) lockSettled(ctx context.Context) error {
	if err := w.lock(ctx); err != nil {
		return err
	}
	if err := w.settlePending(ctx); err != nil {
		w.unlock()
		return fmt.Errorf("resolving the previous write: %w", err)
	}
	return nil
}

func (w *Writer) lock(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	select {
	case w.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (w *Writer) unlock() { <-w.turn }

// whileOwner returns a child of ctx that also ends when the tenure can no longer commit.
func (w *Writer) whileOwner(ctx context.Context) (context.Context, func()) {
	if w.tenure == nil {
		return ctx, func() {}
	}
	return ctxutil.CancelWith(ctx, w.tenure.CommitContext())
}
