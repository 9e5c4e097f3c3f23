package kafka

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/groupinfo"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/lockqueue"
	"github.com/tenure-go/tenure/kafka/internal/slotname"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// Observer implements [ownership.Observer] from the claims log and the group's member list. It needs only the ACLs Read on the
// claims topic and Describe on the group, and in the queue mode on the groups of its sessions. Its results are as approximate as
// those of [Ownership.Holder].
type Observer struct {
	cfg      Config
	opts     []kgo.Opt
	cl       *kgo.Client
	sessions *lockqueue.Groups
	closing  context.Context
	stop     context.CancelFunc
	done     chan struct{}

	refreshing   ctxutil.Mutex
	view         atomic.Pointer[groupView]
	wasConverted bool // After the start, only refreshLoop uses it.

	mu      sync.Mutex
	changed wake.Broadcast

	observerAccess
}

var _ ownership.Observer = (*Observer)(nil)

// NewObserver reads the claims log of cfg.Group and then follows it. Only Group is required: the log shows the
// queue mode, and Slots is detected if the slots topic can be described.
// ctx bounds only the first read. Call Close when done.
func NewObserver(ctx context.Context, cfg Config, opts ...kgo.Opt) (*Observer, error) {
	o, err := observe(ctx, cfg.withDefaults(), opts)
	if err != nil {
		return nil, fmt.Errorf("kafka.NewObserver: %w", err)
	}
	return o, nil
}

func observe(ctx context.Context, cfg Config, opts []kgo.Opt) (*Observer, error) {
	opts = kclient.ShareBrokers(opts)
	invalid := errors.Join(cfg.validateGroup(), cfg.validateClaims(), cfg.validateSlots(), cfg.Timing.Validate())
	err := startWithAdmin(ctx, cfg, invalid, opts, func(admin *kadm.Client) error {
		if _, err := claimsTopicID(ctx, admin, cfg.ClaimsTopic); err != nil || len(cfg.Topics) > 0 || cfg.TopicPattern != "" {
			return err
		}
		detail, _, err := kclient.DescribeTopic(ctx, admin, cfg.slotsTopic())
		cfg.Slots = len(detail.Partitions)
		if kclient.IsUnanswered(err) {
			return err
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	o := &Observer{cfg: cfg.withDefaults(), opts: opts, done: make(chan struct{}), refreshing: make(ctxutil.Mutex, 1)}
	access.Of(&o.observerAccess).o = o
	o.view.Store(&groupView{})
	o.closing, o.stop = context.WithCancel(context.Background())
	if o.cl, err = kclient.New(cfg.Timing.RequestTimeout, opts, kgo.WithContext(o.closing), kclient.Main()); err != nil {
		return nil, err
	}
	o.sessions = lockqueue.NewGroups(o.cl, cfg.Group)
	err = o.refreshFirst(ctx)
	o.reportConversion()
	go o.refreshLoop()
	if err != nil {
		return nil, errors.Join(err, o.Close(context.Background()))
	}
	return o, nil
}

// refreshFirst retries for up to one TTL. A cluster's first group has no coordinator for a moment, and a frozen coordinator is
// replaced within that time.
func (o *Observer) refreshFirst(ctx context.Context) error {
	deadline := time.Now().Add(o.cfg.Timing.TTL)
	for backoff := txnclient.Backoff(); ; {
		expired := time.Now().After(deadline) // The last attempt starts after the deadline.
		_, err := o.refresh(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		// kgo has no error types for a coordinator that is being replaced.
		outage := kclient.IsUnanswered(err) && !errors.Is(err, ownership.ErrInvalid) && !errors.Is(err, claimlog.ErrLogInvalid)
		if !outage && !kerr.IsRetriable(err) {
			return err
		}
		if outage && expired { // The error is not wrapped, because a request's timeout is not the caller's.
			if kclient.IsRefused(err, o.opts) {
				return errors.New(err.Error())
			}
			return fmt.Errorf("%v, for %v; check that the brokers are up", err, o.cfg.Timing.TTL)
		}
		if expired || backoff.Wait(ctx) != nil {
			return err
		}
	}
}

// mapping returns how resources map to slots now. That changes if the group switches to the queue mode, which has no slots.
func (o *Observer) mapping() slotname.Mapping {
	if access.Of(o).Queued() {
		return slotname.Mapping{}
	}
	return o.cfg.mapping()
}

func (o *Observer) withResource(ctx context.Context, op, resource string, do func(ctx context.Context, slot string) error) error {
	return resourceCall(ctx, o.closing, o.mapping(), op, resource, do)
}

// Close implements [ownership.Observer]. It waits for no broker.
func (o *Observer) Close(context.Context) error {
	if o != nil {
		o.stop()
		<-o.done
	}
	return nil
}

// Holder implements [ownership.Observer].
func (o *Observer) Holder(ctx context.Context, resource string) (h ownership.Holder, err error) {
	err = o.withResource(ctx, "reading the holder of", resource, func(ctx context.Context, slot string) error {
		v, err := o.current(ctx)
		if err == nil {
			h = v.holding(slot, resource).Holder
		}
		return err
	})
	return h, err
}

// Watch implements [ownership.Observer]. It sees claims and releases at once, and an eviction within
// Timing.RenewEvery.
func (o *Observer) Watch(ctx context.Context, resource string) iter.Seq2[ownership.Holder, error] {
	return func(yield func(ownership.Holder, error) bool) {
		err := o.withResource(ctx, "watching", resource, func(ctx context.Context, slot string) error {
			source := holderSource{
				opts:    o.opts,
				changed: o.nextChange,
				holder:  func(fresh bool) (ownership.Holder, error) { return o.watchedHolder(ctx, slot, resource, fresh) },
			}
			return watch(ctx, source, o.cfg.Timing.RenewEvery, resource, yield)
		})
		if errors.Is(err, ownership.ErrInvalid) || err != nil && ctx.Err() == nil {
			yield(ownership.Holder{}, err)
		}
	}
}

// History is as in [Ownership.History].
func (o *Observer) History(ctx context.Context, resource string) (events []Event, err error) {
	err = o.withResource(ctx, "reading the history of", resource, func(ctx context.Context, slot string) (err error) {
		events, err = readHistory(ctx, o.view.Load().log, o.mapping(), slot, resource)
		return err
	})
	return events, err
}

// List implements [ownership.Observer].
func (o *Observer) List(ctx context.Context, prefix string) iter.Seq2[ownership.Holder, error] {
	return func(yield func(ownership.Holder, error) bool) {
		v, err := o.current(ctx)
		if err != nil {
			yield(ownership.Holder{}, fmt.Errorf("listing holders: %w", err))
			return
		}
		for h := range v.holders(prefix) {
			if !yield(h, nil) {
				return
			}
		}
	}
}

// Members implements [ownership.Observer]. It includes consumers that do not use Tenure, without an Owner.
// After [ErrGroupConverted] it also needs the ACL Describe on the group's topics.
func (o *Observer) Members(ctx context.Context) iter.Seq2[ownership.Member, error] {
	return func(yield func(ownership.Member, error) bool) {
		v, err := o.current(ctx)
		if err == nil && v.Hidden {
			err = kclient.WithACL(kerr.TopicAuthorizationFailed, groupinfo.HiddenMembersACL)
		}
		if err != nil {
			yield(ownership.Member{}, fmt.Errorf("listing members: %w", err))
			return
		}
		for id, m := range v.Members {
			if v.queued {
				id = o.sessions.Name(id)
			}
			if !yield(memberOf(id, m), nil) {
				return
			}
		}
	}
}

func memberOf(session string, m groupinfo.Member) ownership.Member {
	return ownership.Member{Owner: ownership.ParseOwner(m.Owner), Session: session, Host: m.Host}
}
