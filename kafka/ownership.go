package kafka

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/clock"
	"github.com/tenure-go/tenure/ownership"
)

// Ownership implements [ownership.Ownership] over the assignment of a consumer
// group. All methods are safe for concurrent use.
//
// The group chooses who owns a slot. So Acquire waits until the group has assigned
// it to this process; TryAcquire of a slot that is assigned elsewhere, or not yet, is
// [ErrNotAssigned], and a *[ownership.HeldError] too if the claims log names a
// holder. Release ends a tenure and leaves the slot with this process, which alone
// may acquire it again; to give slots to other members, Close.
type Ownership struct {
	cfg    Config
	timing ownership.Timing
	clock  clock.Clock
	hooks  ownership.Hooks
	owner  ownership.Owner
	seams  seams
	opts   []kgo.Opt // the user's

	cl         *kgo.Client // the group's member
	stopClient context.CancelCauseFunc
	killed     chan struct{} // closed when nobody waits for anything any more

	// closing ends when Close begins; every call by a user ends with it.
	closing      context.Context
	beginClosing context.CancelCauseFunc
	// background ends when Close is done; all goroutines of ours end with it.
	background    context.Context
	endBackground context.CancelFunc
	proving       context.CancelFunc // stops proofs
	proved        chan struct{}      // closed when no proof is sent any more
	goroutines    sync.WaitGroup
	closed        chan struct{} // Close is done, closeErr is set
	closeErr      error

	proofBell, tendBell bell
	preparing           chan struct{} // a place for each prepare under way
	notes               noter
	watch               watch

	// confirming is held while tenures are chosen for a proof and told of it, and
	// while tenures are put in doubt. It is taken before mu. Hooks run under it.
	confirming sync.Mutex

	// mu guards what follows, and slots. No driver, hook or seam is called under it.
	mu          sync.Mutex
	shut        bool
	session     session
	slots       map[string]*slot
	assignments uint64
	pullers     int      // calls of Tenures under way
	pushed      []*grant // that became Held, for them
	changed     chan struct{}
	log         *claimsLog // nil while it is in doubt
	doubt       error      // why
	topicID     [16]byte   // of the claims topic
}

var _ ownership.Ownership = (*Ownership)(nil)

// New joins the group and returns the Ownership of what it is assigned. The claims
// topic must be there (see [CreateClaimsTopic]), and Topics, or the slots topic (see
// [CreateSlotsTopic]). cfg, opts and the brokers are checked as [Check] does, and all
// faults reported at once, before the group is joined. ctx bounds that and the
// reading of the claims log, and means nothing afterwards; New does not wait for the
// first assignment. opts say how to reach the brokers; see the package for those
// that are refused.
//
// Call Close in the end, or the group waits for the session to run out.
func New(ctx context.Context, cfg Config, opts ...kgo.Opt) (*Ownership, error) {
	o, err := open(ctx, cfg, seams{}, opts...)
	if err != nil {
		return nil, fmt.Errorf("kafka.New: %w", err)
	}
	return o, nil
}

// open is New for the other parts of this package.
func open(ctx context.Context, cfg Config, with seams, opts ...kgo.Opt) (*Ownership, error) {
	cfg = cfg.withDefaults()
	if err := check(ctx, cfg, opts); err != nil {
		return nil, err
	}
	o := &Ownership{
		cfg: cfg, timing: cfg.Timing, clock: cfg.clock, hooks: cfg.Hooks, owner: ownership.NewOwner(cfg.Owner), seams: with, opts: opts,
		killed: make(chan struct{}), closed: make(chan struct{}), proved: make(chan struct{}),
		proofBell: make(bell, 1), tendBell: make(bell, 1), preparing: make(chan struct{}, prepareParallel),
		slots: map[string]*slot{},
	}
	if !o.clock.Valid() {
		o.clock = clock.System()
	}
	o.notes.bell = make(bell, 1)
	resilient, err := outageOptions(o.timing.RequestTimeout, opts)
	if err != nil {
		return nil, err
	}
	log, err := openLog(ctx, cfg, 0, o.logChanged, opts...)
	if err != nil {
		return nil, err
	}
	o.setLog(log)
	o.closing, o.beginClosing = context.WithCancelCause(context.Background())
	o.background, o.endBackground = context.WithCancel(context.Background())
	if o.cl, err = newClient(o.timing.RequestTimeout, opts, append(resilient, o.groupOptions()...)...); err != nil {
		o.endBackground()
		log.close()
		return nil, err
	}
	proofs, stop := context.WithCancel(o.background)
	o.proving = stop
	go func() {
		defer close(o.proved)
		o.prove(proofs)
	}()
	o.goroutines.Go(func() { o.tend(o.background) })
	o.goroutines.Go(func() { o.followLog(o.background) })
	o.goroutines.Go(func() { o.notes.run(o.background, o) })
	return o, nil
}

// setLog puts a log in its place. The caller holds mu, or is alone.
func (o *Ownership) setLog(l *claimsLog) {
	o.log, o.doubt = l, nil
	_, _ = hex.Decode(o.topicID[:], []byte(l.id))
}

// Owner returns who this process is in every tenure.
func (o *Ownership) Owner() ownership.Owner { return o.owner }

// Member returns the member id that this process has in the group now, or "".
func (o *Ownership) Member() string {
	if o == nil || o.cl == nil {
		return ""
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.session.member
}

// Acquire implements [ownership.Ownership]: it waits until the group has assigned
// the slot to this process, and the claim of it is proven. A slot of which this
// process has a tenure is waited for, until that is released. The holder is in the
// claims log when Acquire returns, unless the brokers do not take the note of it
// within Timing.RequestTimeout.
func (o *Ownership) Acquire(ctx context.Context, resource string) (*ownership.Tenure, error) {
	return o.acquire(ctx, resource, true)
}

// TryAcquire implements [ownership.Ownership].
func (o *Ownership) TryAcquire(ctx context.Context, resource string) (*ownership.Tenure, error) {
	return o.acquire(ctx, resource, false)
}

func (o *Ownership) acquire(ctx context.Context, resource string, wait bool) (*ownership.Tenure, error) {
	fail := func(err error) (*ownership.Tenure, error) {
		return nil, fmt.Errorf("acquiring %s: %w", resource, err)
	}
	if o == nil || o.cl == nil {
		return nil, fmt.Errorf("acquiring: %w", errNotOpen)
	}
	name, err := o.slotOf(resource)
	if err != nil {
		return nil, fmt.Errorf("acquiring: %w", err)
	}
	ctx, leave, err := o.enter(ctx)
	if err != nil {
		return fail(err)
	}
	defer leave()
	if !wait {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeoutCause(ctx, 3*o.timing.RequestTimeout, errSlow)
		defer stop()
	}
	for {
		g, err := o.want(ctx, name, resource, wait)
		if err != nil {
			return fail(err)
		}
		if o.handOver(ctx, g) {
			return g.tenure(), nil
		}
		if !wait {
			return fail(fmt.Errorf("%w: %w", ErrNotAssigned, g.tenure().Err()))
		}
	}
}

// want waits until the slot has a tenure of that name which is Held and nobody's,
// and takes it. If wait is false it gives up as soon as that is up to anybody else.
func (o *Ownership) want(ctx context.Context, name, resource string, wait bool) (*grant, error) {
	w := &waiter{resource: resource}
	o.mu.Lock()
	s := o.slotAt(name)
	s.waiting = append(s.waiting, w)
	o.mu.Unlock()
	o.tendBell.ring()
	defer func() {
		o.mu.Lock()
		s.forget(w)
		o.drop(s)
		o.signal() // loops over Tenures have left to it what it may not have taken
		o.mu.Unlock()
		o.tendBell.ring() // a claim that nobody waits for any more is given back
	}()
	for {
		o.mu.Lock()
		if g := s.grant; g != nil && g.held && !g.taken && g.resource == resource {
			g.taken = true
			o.mu.Unlock()
			return g, nil
		}
		g, assigned, changed, failed := s.grant, s.assignment != 0, s.change(), w.err
		mine := g != nil && (g.taken || g.resource != resource)
		leaving := g != nil && isClosed(g.leaving)
		o.mu.Unlock()
		switch {
		case wait:
		case mine && !leaving:
			return nil, heldHere(g, resource)
		case !assigned:
			return nil, o.notAssigned(ctx, name, resource)
		case failed != nil:
			return nil, failed
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, o.whyWaiting(context.Cause(ctx), g, assigned, failed, resource)
		}
	}
}

// whyWaiting adds to the end of a context what it was waiting for.
func (o *Ownership) whyWaiting(cause error, g *grant, assigned bool, failed error, resource string) error {
	switch {
	case errors.Is(cause, ownership.ErrClosed):
		return cause
	case g != nil && g.taken:
		return fmt.Errorf("%w: %w", cause, heldHere(g, resource))
	case failed != nil:
		return fmt.Errorf("%w: %w", cause, failed)
	case !assigned:
		return fmt.Errorf("%w: %w; it assigns only partitions that exist", cause, o.whyNotAssigned())
	}
	return fmt.Errorf("%w: the claim was not proven: %w", cause, ownership.ErrUnknown)
}

// notAssigned is the answer to an attempt for a slot of another member, or of nobody.
func (o *Ownership) notAssigned(ctx context.Context, name, resource string) error {
	h, err := o.holder(ctx, name, resource)
	switch {
	case err != nil:
		return fmt.Errorf("%w, and its holder is not known: %w", o.whyNotAssigned(), err)
	case h.Vacant() || h.Owner == o.owner:
		return o.whyNotAssigned()
	}
	return fmt.Errorf("%w: %w", o.whyNotAssigned(), &ownership.HeldError{Holder: h})
}

func heldHere(g *grant, resource string) error {
	return &ownership.HeldError{Holder: ownership.Holder{Resource: resource, Owner: g.o.owner, Token: g.token, Fence: g.token}}
}

// handOver waits a moment until others can read who holds the slot, and reports
// whether the tenure is still good to be handed out; if not it is given back.
func (o *Ownership) handOver(ctx context.Context, g *grant) bool {
	late := time.NewTimer(o.timing.RequestTimeout)
	defer late.Stop()
	select {
	case <-g.noted:
	case <-late.C:
	case <-g.tenure().Done():
	case <-ctx.Done():
	}
	if g.tenure().State().Terminal() {
		_ = g.tenure().Release(ended)
		return false
	}
	return true
}

// ended is a context that says "do not wait".
var ended = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// errSlow ends an attempt that Acquire would go on with.
var errSlow = errors.New("the brokers did not answer within three times Timing.RequestTimeout")

var (
	errNilContext = ownership.Invalid("ctx", "nil", "must not be nil", "pass context.Background() if there is no other")
	errNotOpen    = ownership.Invalid("Ownership", "nil", "must come from New", "look at the error that New returned")
)

// enter binds a user's context to the life of o.
func (o *Ownership) enter(ctx context.Context) (_ context.Context, leave func(), _ error) {
	if o == nil || o.cl == nil {
		return nil, nil, errNotOpen
	}
	if ctx == nil {
		return nil, nil, errNilContext
	}
	if ctx.Err() != nil {
		return nil, nil, context.Cause(ctx)
	}
	if o.closing.Err() != nil {
		return nil, nil, ownership.ErrClosed
	}
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(o.closing, func() { cancel(ownership.ErrClosed) })
	return ctx, func() {
		stop()
		cancel(nil)
	}, nil
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
