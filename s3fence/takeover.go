package s3fence

import (
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// TakeOver installs the tenure's token in the named fence, which it creates if necessary. Once it returns, no write of an
// earlier Writer can be applied, and [Writer.Snapshot] has the content. Use each name with one resource only; t.Resource()
// usually fits.
//
// TakeOver retries outages while ctx and the tenure last, and reports them to OnTrouble. The error is a *[fence.StaleError]
// if a higher token is stored. After [ownership.ErrUnknown] call it again.
func (f *Fence) TakeOver(ctx context.Context, t *ownership.Tenure, name string) (*Writer, error) {
	if t == nil {
		return nil, ownership.Invalid("tenure", "nil", "must not be nil", "acquire the resource first")
	}
	return f.takeOver(ctx, fence.StampOf(t), t, name)
}

// TakeOverAs is [Fence.TakeOver] for a token without a Tenure, such as one from another process or lock service.
func (f *Fence) TakeOverAs(ctx context.Context, stamp fence.Stamp, name string) (*Writer, error) {
	return f.takeOver(ctx, stamp, nil, name)
}

func (f *Fence) takeOver(ctx context.Context, stamp fence.Stamp, t *ownership.Tenure, name string) (*Writer, error) {
	if f == nil || f.client == nil {
		return nil, ownership.Invalid("Fence", "nil", "must come from New", "check the error that New returned")
	}
	if ctx == nil {
		return nil, ctxutil.ErrNil
	}
	if err := errors.Join(stamp.Validate(), checkName("name", name)); err != nil {
		return nil, fmt.Errorf("taking over a fence: %w", err)
	}
	w := &Writer{f: f, stamp: stamp, identity: writeguard.NewIdentity(stamp, t), tenure: t, folder: folderOf(f.cfg.Prefix, name), turn: make(chan struct{}, 1)}
	defer storewatch.WatchWithoutProbe(ctx, &f.server, w.location())()
	err := w.install(ctx)
	if errors.Is(err, fence.ErrStale) {
		w.reportVerdict(fence.Stale, err, 0)
	}
	if err != nil {
		return nil, writeguard.ReportFailure(ctx, fmt.Errorf("taking over %s: %w", w.location(), markRecoverable(err)))
	}
	w.identity.RecordTakeover(w.location())
	f.server.Answered()
	storewatch.Answered(ctx)
	return w, nil
}

// install reads and replaces the head until it has this Writer's token.
func (w *Writer) install(ctx context.Context) (err error) {
	ctx, stop := w.whileOwner(ctx)
	defer stop()
	unknown := false
	defer func() {
		switch {
		case unknown && err == nil:
			w.reportUnknown(fence.OpTakeOver, nil, ownership.Applied)
		case unknown && !errors.Is(err, fence.ErrStale):
			err = fmt.Errorf("%w: %w", ownership.ErrUnknown, err)
		}
	}()
	var base, next head
	var refusal error
	r := w.newRetrier(ctx)
	r.throttleWait = takeoverInterval
	for {
		current, err := r.readHeadOrCheckEmpty(w.f.store, w.folder)
		if err != nil {
			return err
		}
		if current.Token == w.stamp.Token {
			if err := w.identity.CheckTakeover(w.location(), current.Tag, ErrSuperseded); err != nil {
				return err
			}
		}
		switch {
		case current.exists() && current.Commit == next.Commit:
			w.stored.Store(&current)
			return nil
		case current.Token > w.stamp.Token:
			return w.staleError(current.head)
		case next.Commit == "" || current.Commit != base.Commit:
			base = current.head
			next = base.takenOver(w.stamp, w.identity.Tag())
		case refusal != nil: // The store has refused the ETag of a head that has not changed.
			if err := r.pause(refusal); err != nil {
				return err
			}
		}
		res := w.f.put(ctx, w.folder.head(), current.etag, next.encode())
		if res.err == nil {
			w.stored.Store(&storedHead{next, res.version})
			return nil
		}
		if res.unknown && !unknown {
			unknown = true
			w.reportUnknown(fence.OpTakeOver, res.err, ownership.Unknown)
		}
		refusal = nil
		if isRefused(res.err) { // A former owner has written meanwhile. A backoff would only let it write again.
			refusal = res.err
		} else if err := r.wait(res.err); err != nil {
			return err
		}
	}
}

func (w *Writer) staleError(current head) *fence.StaleError {
	return &fence.StaleError{Resource: w.location(), Token: w.stamp.Token, Current: current.Token, Ahead: w.tenure != nil && w.tenure.Ensure(0) == nil}
}
