package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/clock"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/kafka/internal/slotname"
	"github.com/tenure-go/tenure/kafka/internal/txn"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// Ownership implements [ownership.Ownership] on Kafka. It is safe for concurrent use.
//
// With Slots or Topics, releasing a tenure leaves the slot with this process; only Close or a rebalance moves it to another.
type Ownership struct {
	cfg       Config
	opts      []kgo.Opt // The user's options.
	base      *mode.Base
	member    modeMember
	jobStarts chan struct{}

	jobChanges jobstore.Changes

	// All Fences of the Ownership share these.
	producers txn.Producers
	history   txnclient.History

	ownershipAccess
}

var _ ownership.Ownership = (*Ownership)(nil)

// New checks the topics and brokers, reads the claims log and joins the group. It fails on the errors of [Inspect],
// and reports warnings and unchecked settings to OnTrouble. The topics must exist; see [CreateClaimsTopic]
// and [CreateSlotsTopic].
//
// ctx bounds only the startup. In the queue mode that includes opening a session, which takes the brokers'
// group.initial.rebalance.delay.ms, by default 3 s. Otherwise New does not wait for the first assignment.
//
// New retries failed connections for one Timing.TTL, and a login or certificate that no broker accepts for 3 s.
//
// Call Close at shutdown, or the other members wait for the session timeout.
//
// Prefer [Open], which also creates the missing topics and provides fenced writes. Use New in a process that must never
// create a topic, or to join a group of consumers that do not use Tenure.
func New(ctx context.Context, cfg Config, opts ...kgo.Opt) (*Ownership, error) {
	o, err := open(ctx, cfg, opts)
	if err != nil {
		return nil, fmt.Errorf("kafka.New: %w", err)
	}
	return o, nil
}

// open chooses the mode.
func open(ctx context.Context, cfg Config, opts []kgo.Opt) (*Ownership, error) {
	if err := cfg.refusePattern(); err != nil {
		return nil, err
	}
	o, err := newOwnership(ctx, cfg, opts)
	if err != nil {
		return nil, err
	}
	if o.cfg.queueMode() {
		err = o.startQueue(ctx)
	} else {
		_, err = o.startSlots(ctx, slotgroup.Role{})
	}
	if err != nil {
		return nil, err
	}
	return o, nil
}

// newOwnership runs the startup checks, and returns an Ownership that has no mode yet. The caller must start one.
func newOwnership(ctx context.Context, cfg Config, opts []kgo.Opt) (*Ownership, error) {
	cfg = cfg.withDefaults()
	opts = kclient.ShareBrokers(opts)
	report, err := checkStartup(ctx, cfg, opts)
	if err != nil {
		return nil, err
	}
	return newCheckedOwnership(ctx, cfg, opts, report)
}

// checkStartup runs the checks of New. If they pass, the report has only warnings.
func checkStartup(ctx context.Context, cfg Config, opts []kgo.Opt) (report Report, _ error) {
	err := startWithAdmin(ctx, cfg, cfg.validate(), opts, func(admin *kadm.Client) (err error) {
		report, err = inspectWith(ctx, admin, cfg, startupWarnings)
		return err
	})
	return report, errors.Join(report.Err(), err)
}

// newCheckedOwnership is newOwnership after checkStartup. cfg has its defaults, and opts share their brokers.
func newCheckedOwnership(ctx context.Context, cfg Config, opts []kgo.Opt, report Report) (*Ownership, error) {
	if !cfg.clock.Valid() {
		cfg.clock = clock.System()
	}
	entry, err := startEntry(ctx, cfg, opts)
	if err != nil {
		return nil, err
	}
	o := &Ownership{cfg: cfg, opts: opts, jobStarts: jobstore.NewStarts()}
	access.Of(&o.ownershipAccess).o = o
	o.base = mode.NewBase(mode.Config{
		Group:            cfg.Group,
		ClaimsTopic:      cfg.ClaimsTopic,
		Owner:            ownership.NewOwner(cfg.Owner),
		Timing:           cfg.Timing,
		RebalanceTimeout: cfg.RebalanceTimeout,
		Hooks:            kclient.ExplainTo(cfg.Hooks, opts),
		Probes:           cfg.Hooks,
		Clock:            cfg.clock,
		Client:           opts,
		Entry:            entry,
		OpenLog:          o.openLog,
	})
	o.reportStartup(report)
	return o, nil
}

// openLog opens the claims log so that its tokens exceed both known and Config.TokenFloor.
func (o *Ownership) openLog(ctx context.Context, known ownership.Token, onChange func(claimlog.Change)) (*claimlog.Log, error) {
	cfg := o.cfg
	return claimlog.Open(ctx, claimlog.Config{
		Topic: cfg.ClaimsTopic, Group: cfg.Group, Timing: cfg.Timing, Client: o.opts, Floor: max(known, cfg.TokenFloor), OnChange: onChange,
		Queue: cfg.queueMode(),
		CheckTopic: func(ctx context.Context, admin *kadm.Client) (id string, _ error) {
			var r Report
			err := outlast(ctx, cfg, o.opts, func() (err error) {
				id, err = r.inspectClaimsTopic(ctx, admin, cfg)
				return err
			})
			return id, errors.Join(err, r.Err())
		},
	})
}

// Close implements [ownership.Ownership]. Work can still commit while it drains. When all work has ended, Close leaves the group,
// so other members take over at once. If work outlasts ctx or Timing.Drain, Close does not leave: the resources then move when the
// session expires, which is after the work's safe deadline. If the brokers are unreachable, Close gives up after Timing.Drain, or
// in the queue mode about 8 s after the work has ended. A tenure's Release then returns ownership.ErrUnknown within one TTL, or six
// times Timing.RequestTimeout if that is more.
func (o *Ownership) Close(ctx context.Context) error {
	if !o.isOpen() {
		return nil // New failed.
	}
	if ctx == nil {
		return fmt.Errorf("closing: %w", ctxutil.ErrNil)
	}
	return o.member.Close(ctx)
}

// isOpen reports whether o came from New.
func (o *Ownership) isOpen() bool { return o != nil && o.member != nil }

// Owner returns the identity of this process in its tenures.
func (o *Ownership) Owner() ownership.Owner {
	if !o.isOpen() {
		return ownership.Owner{}
	}
	return o.base.Config().Owner
}

// callContext validates a caller's context and derives one that Close cancels.
func (o *Ownership) callContext(ctx context.Context) (_ context.Context, leave func(), _ error) {
	if !o.isOpen() {
		return nil, nil, errNotOpen
	}
	return mode.UntilClosed(ctx, o.base.Closing())
}

// withResource validates a call about one resource, runs do under a context that Close cancels, and
// prefixes any error with op.
func (o *Ownership) withResource(ctx context.Context, op, resource string, do func(ctx context.Context, slot string) error) error {
	if !o.isOpen() {
		return fmt.Errorf("%s a resource: %w", op, errNotOpen)
	}
	return resourceCall(ctx, o.base.Closing(), o.cfg.mapping(), op, resource, do)
}

func resourceCall(ctx, closing context.Context, mapping slotname.Mapping, op, resource string, do func(ctx context.Context, slot string) error) error {
	slot, err := mapping.SlotOf(resource)
	if err != nil {
		return fmt.Errorf("%s a resource: %w", op, err)
	}
	ctx, leave, err := mode.UntilClosed(ctx, closing)
	if err == nil {
		defer leave()
		err = do(ctx, slot)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", op, resource, err)
	}
	return nil
}
