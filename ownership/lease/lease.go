package lease

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/failingleader"
	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/internal/adapter/waitline"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/background"
	"github.com/tenure-go/tenure/internal/base/clock"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/ownership"
)

// Ownership implements [ownership.Ownership] over a [Store]. All methods are
// safe for concurrent use.
type Ownership struct {
	cfg       Config
	store     Store
	hints     hint.Store         // nil if the store has none
	entry     *sessionfile.Entry // nil without a session file
	jobStarts chan struct{}
	limits    Limits
	timing    ownership.Timing
	clock     clock.Clock
	hooks     ownership.Hooks
	backend   storewatch.Backend
	owner     ownership.Owner
	ownerText string

	monotonicReads bool // see contention.go

	jobChanges      jobstore.Changes
	settingsChanged atomic.Bool // see settings.go

	// closing is cancelled when Close starts. It cancels every API call.
	closing      context.Context
	beginClosing context.CancelCauseFunc
	// background is cancelled when Close finishes. It stops every goroutine.
	background    context.Context
	endBackground context.CancelFunc
	goroutines    sync.WaitGroup
	closed        chan struct{} // Close is done, closeErr is set
	closeErr      error
	unfinished    background.Group // see storewatch.Backend

	timeout      *ctxutil.Timeout
	sessions     sessionManager
	buckets      buckets
	deadSessions deadSessions
	releases     releaseQueue
	pollers      pollers

	lines         *waitline.Lines
	places        places
	tickets       *ticketStore
	releaseChecks releaseChecks
	newNames      atomic.Int64 // consecutive claims of names that had never been granted; see admission

	mu        sync.Mutex
	calls     int           // API calls in progress
	abandoned int           // abandoned claims being resolved
	idle      chan struct{} // closed when both are 0, for Close; nil: nobody waits
	stopped   bool          // Close has started
	reserved  map[string]*reservation
	paused    map[string]time.Time // revoked resources, and when Acquire may claim them again

	ownershipAccess
}

var _ ownership.Ownership = (*Ownership)(nil)

// New validates cfg and returns an Ownership. It sends no request: the first claim opens the session.
func New(cfg Config) (*Ownership, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("lease.New: %w", err)
	}
	o := &Ownership{
		cfg: cfg, store: cfg.Store, limits: cfg.Store.Limits(), timing: cfg.Timing, clock: access.Of(&cfg).Clock, hooks: cfg.Hooks,
		owner: ownership.NewOwner(cfg.Owner), closed: make(chan struct{}), reserved: map[string]*reservation{}, paused: map[string]time.Time{},
	}
	o.timeout = ctxutil.NewTimeout(o.timing.RequestTimeout)
	o.limits.MaxBatch = max(o.limits.MaxBatch, 1)
	o.hints = hint.Of(cfg.Store)
	o.backend = storewatch.Backend{Publish: failingleader.Publisher(o.hints), Background: &o.unfinished}
	access.Of(&o.ownershipAccess).o = o
	o.monotonicReads = hasMonotonicReads(cfg.Store)
	if provider, ok := cfg.Store.(sessionfile.Provider); ok {
		o.entry = provider.SessionEntry()
	}
	o.jobStarts = jobstore.NewStarts()
	o.tickets = newTicketStore(o)
	o.places.byResource = map[string]*place{}
	o.pollers.bySession = map[ID]*poller{}
	o.ownerText = o.owner.String()
	o.closing, o.beginClosing = context.WithCancelCause(context.Background())
	o.background, o.endBackground = context.WithCancel(context.Background())
	o.lines = waitline.New(waitline.Config{Acquire: o.acquireForLine, Explain: o.gaveUp, Closing: o.closing})
	return o, nil
}

// Owner returns the identity that this process writes into its grants.
func (o *Ownership) Owner() ownership.Owner { return o.owner }

// Session returns the id of the current session, or "" when none is open.
func (o *Ownership) Session() string {
	if s := o.sessions.current(); s != nil {
		return s.id.String()
	}
	return ""
}

// enter registers an API call and returns a context that Close cancels.
func (o *Ownership) enter(ctx context.Context) (_ context.Context, leave func(), _ error) {
	if o == nil || o.store == nil {
		return nil, nil, ownership.Invalid("Ownership", "nil", "must come from New", "check the error that New returned")
	}
	if ctx == nil {
		return nil, nil, ctxutil.ErrNil
	}
	if ctx.Err() != nil {
		return nil, nil, context.Cause(ctx)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.stopped {
		return nil, nil, ownership.ErrClosed
	}
	o.calls++
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(o.closing, func() { cancel(ownership.ErrClosed) })
	return ctx, func() {
		stop()
		cancel(nil)
		o.mu.Lock()
		defer o.mu.Unlock()
		o.calls--
		o.noteIdle()
	}, nil
}

// noteIdle wakes Close when no call or abandoned claim remains. The caller holds mu.
func (o *Ownership) noteIdle() {
	if o.idle != nil && o.calls == 0 && o.abandoned == 0 {
		close(o.idle)
		o.idle = nil
	}
}

func (o *Ownership) request(ctx context.Context) (context.Context, context.CancelFunc) {
	return o.timeout.Request(ctx)
}
