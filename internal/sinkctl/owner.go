package sinkctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/quarantine"
	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/internal/wake"
	"github.com/tenure-go/tenure/ownership"
)

// requestTimeout bounds a request to the claims log.
const requestTimeout = 5 * time.Second

// OwnerConfig describes one tenure of a partition.
type OwnerConfig struct {
	Log    Log
	Group  string
	Tenure *ownership.Tenure
	Timing ownership.Timing
	// Requested returns a channel that is closed when an operator next writes a message for the partition.
	Requested func() <-chan struct{}
	Report    func(ownership.TroubleEvent)

	Quarantine *quarantine.Guard
	Number     int // of the partition in Quarantine
}

// Owner publishes the status of a partition, finds the requests of operators, and waits while the partition must not run. The
// methods that take a context are for one goroutine.
type Owner struct {
	OwnerConfig
	ownerState
	admitted bool // by the quarantine

	// Only the monitor uses these.
	published *Status
	verified  time.Time // when published was known to be in the claims log
}

// NewOwner returns an Owner that has no status yet.
func NewOwner(cfg OwnerConfig) *Owner {
	return &Owner{OwnerConfig: cfg, ownerState: ownerState{token: cfg.Tenure.Token(), timing: cfg.Timing, changed: wake.NewSignal()}}
}

func (o *Owner) name() string { return o.Tenure.Resource() }

// NextRequest returns the newest undecided request, which may correct an older one, or nil. last is the id of a request that
// is decided, although its result may not be published.
func (o *Owner) NextRequest(ctx context.Context, last string) (*Request, error) {
	undecided := func(r Request) bool { return r.Action != SeekPause && r.Result == nil && r.ID != last }
	if o.newest(ctx, undecided) == nil {
		return nil, nil
	}
	// The previous owner may have published a result after this owner's claim.
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := o.Log.Sync(ctx); err != nil {
		return nil, fmt.Errorf("reading the requests of operators: %w", err)
	}
	return o.newest(ctx, undecided), nil
}

// mustStop reports whether an operator waits for the partition's work to return.
func (o *Owner) mustStop(ctx context.Context) bool {
	pause, err := PauseOf(ctx, o.Log, o.name())
	last := o.Position().Request
	return err != nil || pause.Paused || o.newest(ctx, func(r Request) bool { return r.Result == nil && r.ID != last }) != nil
}

func (o *Owner) newest(ctx context.Context, match func(Request) bool) *Request {
	requests, _ := Requests(ctx, o.Log, o.name()) // a reopened log signals its requests again
	for _, r := range slices.Backward(requests) {
		if match(r) {
			return &r
		}
	}
	return nil
}

// LastDecided returns the id of the last request whose result is published, or "".
func (o *Owner) LastDecided(ctx context.Context) string {
	requests, _ := Requests(ctx, o.Log, o.name())
	requests = slices.DeleteFunc(requests, func(r Request) bool { return r.Result == nil })
	if len(requests) == 0 {
		return ""
	}
	slices.SortStableFunc(requests, func(a, b Request) int {
		return cmp.Or(cmp.Compare(a.Result.Token, b.Result.Token), a.Result.Time.Compare(b.Result.Time))
	})
	return requests[len(requests)-1].ID
}

// PublishResult copies a stored decision to the claims log, unless it is there. It may be that of a previous owner.
func (o *Owner) PublishResult(ctx context.Context, id string, outcome Outcome, next int64) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := o.Log.Sync(ctx)
	if request := Find(o.Log, o.name(), id); err == nil && request != nil && request.Result == nil {
		if outcome == Applied && request.MovesOffset() {
			o.Quarantine.Lift(o.Number)
		}
		request.Result = &Result{Outcome: outcome, Next: next, Owner: o.Tenure.Owner().String(), Token: o.token, Time: time.Now()}
		err = Put(ctx, o.Log, *request)
	}
	if err != nil {
		return fmt.Errorf("publishing the result of an operator's request: %w", err)
	}
	return nil
}

// UntilRequested returns a context that ends with ErrRestart when an operator waits for the work to return.
func (o *Owner) UntilRequested(ctx context.Context, requested <-chan struct{}) (_ context.Context, release func()) {
	return o.until(ctx, requested, func(ctx context.Context) bool {
		must := o.mustStop(ctx)
		if must {
			o.update(func() { o.interrupted = time.Now() })
		}
		return must
	})
}

// until asks ends after each message of an operator.
func (o *Owner) until(ctx context.Context, requested <-chan struct{}, ends func(context.Context) bool) (_ context.Context, release func()) {
	work, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for {
			select {
			case <-work.Done():
				return
			case <-requested:
			}
			requested = o.Requested()
			if ends(work) {
				cancel(ErrRestart)
			}
		}
	})
	return ctxutil.Checking(work, ctx), func() {
		cancel(nil)
		watcher.Wait()
	}
}

// WriteContext is DrainContext for the calls that are running when stop ends. It does not wait for a database that does not
// respond, for a slow call that an operator may want to skip, nor for a partition that moves because it fails.
func (o *Owner) WriteContext(stop context.Context, refused func() bool) (_ context.Context, release func()) {
	return o.outlive(stop, func() bool { return refused() || o.isHanging(context.Cause(stop) == ErrRestart) })
}

// DrainContext returns a context that outlives stop by most of Timing.Drain. It ends at once on Suspect and Lost.
func (o *Owner) DrainContext(stop context.Context) (_ context.Context, release func()) {
	return o.outlive(stop, func() bool { return false })
}

// DrainReserve is the end of Timing.Drain, which is kept for the last commit and for leaving the group.
func DrainReserve(t ownership.Timing) time.Duration { return min(t.Drain, t.TTL) / 2 }

func (o *Owner) outlive(stop context.Context, endsEarly func() bool) (_ context.Context, release func()) {
	commit := o.Tenure.CommitContext()
	ctx, cancel := context.WithCancelCause(commit)
	var timer sync.WaitGroup
	timer.Go(func() {
		select {
		case <-ctx.Done():
		case <-stop.Done():
		}
		end := time.Now().Add(o.Timing.Drain - DrainReserve(o.Timing))
		for ctx.Err() == nil && time.Now().Before(end) && !endsEarly() {
			_ = retry.Sleep(ctx, min(time.Second, time.Until(end)))
		}
		cancel(context.Cause(stop))
	})
	return ctxutil.Checking(ctx, commit), func() {
		cancel(nil)
		timer.Wait()
	}
}
