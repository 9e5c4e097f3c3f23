package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/clock"
	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/jobstore"
	"github.com/tenure-go/tenure/internal/probation"
	"github.com/tenure-go/tenure/internal/wake"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/lockqueue"
	"github.com/tenure-go/tenure/kafka/internal/slotname"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// Ownership implements [ownership.Ownership] on Kafka. It is safe for concurrent use.
//
// In the queue mode, any process can acquire any name, and a release passes it to the next waiter. With Slots or Topics,
// the consumer group decides which process has each slot. Releasing a tenure then leaves the slot with this process;
// only Close or a rebalance moves it to another.
type Ownership struct {
	cfg         Config
	timing      ownership.Timing
	clock       clock.Clock
	hooks       ownership.Hooks
	tenureHooks ownership.Hooks // For the drivers of slots.
	owner       ownership.Owner
	callbacks   grantCallbacks
	opts        []kgo.Opt // The user's options.
	jobStarts   chan struct{}

	// queue is set in the queue mode. Of the fields below, only closing, producers and history are used then.
	queue *lockqueue.Member

	cl            *kgo.Client // The group member.
	stopClient    context.CancelCauseFunc
	clientStopped chan struct{} // Closed once cl can no longer rejoin.

	// closing ends when Close begins, and cancels the user's calls.
	closing      context.Context
	beginClosing context.CancelCauseFunc
	// background ends after the drain, and stops the goroutines.
	background     context.Context
	endBackground  context.CancelFunc
	stopHeartbeats context.CancelFunc
	heartbeatsDone chan struct{}
	goroutines     sync.WaitGroup
	closed         chan struct{} // Closed after closeErr is set.
	closeErr       error

	heartbeatNow, reconcileNow wake.Signal
	membersChanged             wake.Signal
	rebalanceBegan             wake.Signal
	prepareLimit               chan struct{} // Semaphore for prepare callbacks.
	statusQueue                statusQueue
	producers                  producerRegistry
	history                    txnclient.History
	onProbation                atomic.Bool
	probationDone              chan struct{}

	// confirmMu keeps an older proof from confirming a tenure that is just being made Suspect. Take it before
	// mu. Hooks run under it.
	confirmMu sync.Mutex

	// mu guards the fields below. Never call a driver, hook or callback under it.
	mu           sync.Mutex
	closeCalled  bool
	session      session
	slots        map[string]*slot
	yielding     map[string]yieldState // By slot name.
	assignments  uint64
	subscribers  int      // Running Tenures loops.
	offered      []*grant // Available grants for those loops.
	offerChanged wake.Broadcast
	watchers     map[string]*wake.Broadcast // By slot name.
	minToken     ownership.Token            // The log's raised base. Lower tokens are obsolete.
	log          *claimlog.Log              // Nil while it is being reopened.
	logErr       error                      // Why log is nil.
	probation    *probation.Probation
	topicID      [16]byte // The claims topic's id.
}

var _ ownership.Ownership = (*Ownership)(nil)

// New checks the topics and brokers, reads the claims log and joins the group. It fails as [Check] does,
// and reports warnings and unchecked settings to OnTrouble. The topics must exist; see [CreateClaimsTopic]
// and [CreateSlotsTopic].
//
// ctx bounds only the startup. In the queue mode that includes opening a session, which takes the brokers'
// group.initial.rebalance.delay.ms, by default 3 s. Otherwise New does not wait for the first assignment.
//
// opts configure the connection; the package documentation lists those that are refused. Call Close at shutdown, or
// the other members wait for the session timeout.
func New(ctx context.Context, cfg Config, opts ...kgo.Opt) (*Ownership, error) {
	o, err := open(ctx, cfg, grantCallbacks{}, opts...)
	if err != nil {
		return nil, fmt.Errorf("kafka.New: %w", err)
	}
	return o, nil
}

// open is New with grant callbacks.
func open(ctx context.Context, cfg Config, callbacks grantCallbacks, opts ...kgo.Opt) (*Ownership, error) {
	cfg = cfg.withDefaults()
	opts = kclient.ShareBrokers(opts)
	report, err := inspect(ctx, cfg, opts, startupWarnings)
	if err := errors.Join(report.Err(), err); err != nil {
		return nil, err
	}
	o := &Ownership{
		cfg: cfg, timing: cfg.Timing, clock: cfg.clock, hooks: cfg.Hooks, owner: ownership.NewOwner(cfg.Owner), callbacks: callbacks, opts: opts,
		clientStopped: make(chan struct{}), closed: make(chan struct{}), heartbeatsDone: make(chan struct{}),
		heartbeatNow: wake.NewSignal(), reconcileNow: wake.NewSignal(), prepareLimit: make(chan struct{}, maxConcurrentPrepares),
		membersChanged: wake.NewSignal(), rebalanceBegan: wake.NewSignal(), slots: map[string]*slot{}, watchers: map[string]*wake.Broadcast{}, yielding: map[string]yieldState{},
	}
	o.tenureHooks = tenureHooks(o.hooks)
	o.jobStarts = jobstore.NewStarts()
	if !o.clock.Valid() {
		o.clock = clock.System()
	}
	o.reportStartup(report)
	if cfg.queueMode() {
		if err := o.openQueue(ctx, opts); err != nil {
			return nil, err
		}
		return o, nil
	}
	o.statusQueue.added = wake.NewSignal()
	resilient, err := kclient.OutageOptions(o.timing.RequestTimeout, opts)
	if err != nil {
		return nil, err
	}
	log, err := openLog(ctx, cfg, 0, o.onLogRecord, opts...)
	if err != nil {
		return nil, err
	}
	o.mu.Lock()
	o.setLog(log)
	o.mu.Unlock()
	if err := o.beginProbation(ctx); err != nil {
		log.Close()
		return nil, err
	}
	o.closing, o.beginClosing = context.WithCancelCause(context.Background())
	o.background, o.endBackground = context.WithCancel(context.Background())
	if o.cl, err = kclient.New(o.timing.RequestTimeout, opts, append(resilient, o.groupOptions()...)...); err != nil {
		o.endBackground()
		log.Close()
		return nil, err
	}
	proofs, stop := context.WithCancel(o.background)
	o.stopHeartbeats = stop
	go func() {
		defer close(o.heartbeatsDone)
		o.heartbeatLoop(proofs)
	}()
	o.probationDone = make(chan struct{})
	go func() {
		defer close(o.probationDone)
		o.probation.Run(o.closing)
	}()
	o.goroutines.Go(func() { o.reconcileLoop(o.background) })
	o.goroutines.Go(func() { o.recoverLogLoop(o.background) })
	o.goroutines.Go(func() { o.monitorGroup(o.closing) })
	o.goroutines.Go(func() { o.publishLoop(o.background) })
	return o, nil
}

// isOpen reports whether o came from New.
func (o *Ownership) isOpen() bool { return o != nil && (o.cl != nil || o.queue != nil) }

// Owner returns the identity of this process in its tenures.
func (o *Ownership) Owner() ownership.Owner { return o.owner }

// Member returns this process's current member id, or "" if it is not in the group.
func (o *Ownership) Member() string {
	if !o.isOpen() {
		return ""
	}
	if o.queue != nil {
		return o.queue.ID()
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.session.member
}

// callContext validates a caller's context and derives one that Close cancels.
func (o *Ownership) callContext(ctx context.Context) (_ context.Context, leave func(), _ error) {
	if !o.isOpen() {
		return nil, nil, errNotOpen
	}
	return untilClosed(ctx, o.closing)
}

func untilClosed(ctx, closing context.Context) (_ context.Context, leave func(), _ error) {
	if ctx == nil {
		return nil, nil, ctxutil.ErrNil
	}
	if ctx.Err() != nil {
		return nil, nil, context.Cause(ctx)
	}
	if closing.Err() != nil {
		return nil, nil, ownership.ErrClosed
	}
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(closing, func() { cancel(ownership.ErrClosed) })
	return ctx, func() {
		stop()
		cancel(nil)
	}, nil
}

// withResource validates a call about one resource, runs do under a context that Close cancels, and
// prefixes any error with op.
func (o *Ownership) withResource(ctx context.Context, op, resource string, do func(ctx context.Context, slot string) error) error {
	if !o.isOpen() {
		return fmt.Errorf("%s a resource: %w", op, errNotOpen)
	}
	return resourceCall(ctx, o.closing, o.cfg.mapping(), op, resource, do)
}

func resourceCall(ctx, closing context.Context, mapping slotname.Mapping, op, resource string, do func(ctx context.Context, slot string) error) error {
	slot, err := mapping.SlotOf(resource)
	if err != nil {
		return fmt.Errorf("%s a resource: %w", op, err)
	}
	ctx, leave, err := untilClosed(ctx, closing)
	if err == nil {
		defer leave()
		err = do(ctx, slot)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", op, resource, err)
	}
	return nil
}
