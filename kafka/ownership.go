package kafka

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"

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
	producers           producerRegistry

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
	changed     broadcast
	watchers    map[string]*broadcast // by slot
	minToken    ownership.Token       // raised base
	log         *claimsLog            // nil while it is in doubt
	doubt       error                 // why
	topicID     [16]byte              // of the claims topic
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
	report, err := inspect(ctx, cfg, opts)
	if err := errors.Join(report.Err(), err); err != nil {
		return nil, err
	}
	o := &Ownership{
		cfg: cfg, timing: cfg.Timing, clock: cfg.clock, hooks: cfg.Hooks, owner: ownership.NewOwner(cfg.Owner), seams: with, opts: opts,
		killed: make(chan struct{}), closed: make(chan struct{}), proved: make(chan struct{}),
		proofBell: make(bell, 1), tendBell: make(bell, 1), preparing: make(chan struct{}, prepareParallel),
		slots: map[string]*slot{}, watchers: map[string]*broadcast{},
	}
	if !o.clock.Valid() {
		o.clock = clock.System()
	}
	o.reportStartup(report)
	o.notes.bell = make(bell, 1)
	resilient, err := outageOptions(o.timing.RequestTimeout, opts)
	if err != nil {
		return nil, err
	}
	log, err := openLog(ctx, cfg, 0, o.logChanged, opts...)
	if err != nil {
		return nil, err
	}
	o.mu.Lock()
	o.setLog(log)
	o.mu.Unlock()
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
	o.goroutines.Go(func() { o.publishLoop(o.background) })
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

// withResource validates a call about one resource, runs do under a context that Close cancels, and
// prefixes any error with op.
func (o *Ownership) withResource(ctx context.Context, op, resource string, do func(ctx context.Context, slot string) error) error {
	if o == nil || o.cl == nil {
		return fmt.Errorf("%s a resource: %w", op, errNotOpen)
	}
	slot, err := o.slotOf(resource)
	if err != nil {
		return fmt.Errorf("%s a resource: %w", op, err)
	}
	ctx, leave, err := o.enter(ctx)
	if err == nil {
		defer leave()
		err = do(ctx, slot)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", op, resource, err)
	}
	return nil
}
