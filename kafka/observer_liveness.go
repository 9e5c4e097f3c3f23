package kafka

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/groupinfo"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/ownership"
)

// groupView combines the live claims log with an immutable snapshot of the group's members.
type groupView struct {
	groupinfo.Description
	log    *claimlog.Log
	readTo int64 // The log's position before the members were listed.
	err    error // Why the last refresh failed. The other fields are then older.

	queued bool            // The members are sessions of the queue mode.
	ended  map[string]bool // The sessions that have ended.
}

// holding returns a resource's holder, or a vacancy if the holder has left the group.
func (v *groupView) holding(slot, resource string) claimlog.Holding {
	h := v.log.Holder(slot, resource)
	if !h.Vacant() && !v.alive(h) {
		return claimlog.Holding{Holder: ownership.Holder{Resource: resource, Fence: h.Fence}}
	}
	return h
}

// holders yields the live holders of the resources that start with prefix.
func (v *groupView) holders(prefix string) iter.Seq[ownership.Holder] {
	return func(yield func(ownership.Holder) bool) {
		for _, name := range v.log.Held(prefix) {
			if h := v.holding(name, name); !h.Vacant() && !yield(h.Holder) {
				return
			}
		}
	}
}

func (v *groupView) alive(h claimlog.Holding) bool {
	if v.queued {
		return !v.ended[h.Member]
	}
	return v.Includes(h, v.readTo)
}

// refreshLoop lists the members every RenewEvery, and closes the clients when the Observer closes.
func (o *Observer) refreshLoop() {
	defer close(o.done)
	var failures kclient.Failures
	var retries hookutil.Retries
	for retry.Sleep(o.closing, o.cfg.Timing.RenewEvery) == nil {
		if _, err := o.refresh(o.closing); err == nil {
			retries.Succeeded(o.cfg.Hooks)
			failures = kclient.Failures{}
		} else if e, report := failures.Note(o.cfg.Group, err, time.Now()); report && o.closing.Err() == nil {
			retries.Failed(o.cfg.Hooks, e)
		}
		o.reportConversion()
	}
	_ = o.refreshing.Lock(context.Background()) // Never unlocked, so no log is opened after this.
	if log := o.view.Load().log; log != nil {
		log.Close()
	}
	o.cl.Close()
}

// reportConversion reports each conversion of the group once.
func (o *Observer) reportConversion() {
	v := o.view.Load()
	if v.Converted && !o.wasConverted {
		hookutil.Report(o.cfg.Hooks, ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: o.cfg.Group, Attempt: 1, Err: v.ConversionError()})
	}
	o.wasConverted = v.Converted
}

// current returns a view that includes everything published before the call.
func (o *Observer) current(ctx context.Context) (*groupView, error) {
	ctx, leave, err := mode.UntilClosed(ctx, o.closing)
	if err != nil {
		return nil, err
	}
	defer leave()
	log := o.view.Load().log
	if err := log.Sync(ctx); err != nil && !wake.IsClosed(log.Done) {
		return nil, kclient.Explain(err, o.opts)
	}
	return o.refresh(ctx)
}

// refresh replaces the view. A failure keeps the previous members.
func (o *Observer) refresh(ctx context.Context) (*groupView, error) {
	if err := o.refreshing.Lock(ctx); err != nil {
		return nil, err
	}
	defer o.refreshing.Unlock()
	v := *o.view.Load()
	err := kclient.Explain(o.update(ctx, &v), o.opts)
	if ctx.Err() == nil { // One caller's cancellation must not reach the watches.
		v.err = err
	}
	o.view.Store(&v)
	o.notify()
	return &v, err
}

func (o *Observer) update(ctx context.Context, v *groupView) error {
	if v.log == nil || wake.IsClosed(v.log.Done) {
		log, err := claimlog.Open(ctx, claimlog.Config{
			Topic: o.cfg.ClaimsTopic, Group: o.cfg.Group, Timing: o.cfg.Timing, Client: o.opts, ReadOnly: true,
			OnChange: func(claimlog.Change) { o.notify() },
			CheckTopic: func(ctx context.Context, admin *kadm.Client) (string, error) {
				return claimsTopicID(ctx, admin, o.cfg.ClaimsTopic)
			},
		})
		if err != nil {
			return err
		}
		if v.log != nil {
			v.log.Close()
		}
		v.log, v.readTo = log, 0
	}
	position := v.log.Position()
	if v.log.Queued() {
		group, ended, err := o.describeSessions(ctx, v.log)
		if err == nil {
			*v = groupView{Description: group, log: v.log, queued: true, ended: ended}
		}
		return err
	}
	group, err := o.cfg.groupInfo(o.cl).DescribeOwners(ctx, v.log)
	if err != nil {
		return err
	}
	for id, m := range group.Members { // Brokers omit identities during a rebalance and in a converted group.
		m.Owner, m.Address = cmp.Or(m.Owner, v.Members[id].Owner), cmp.Or(m.Address, v.Members[id].Address)
		group.Members[id] = m
	}
	v.Description = group
	v.readTo = position
	v.queued = false
	return nil
}

func claimsTopicID(ctx context.Context, admin *kadm.Client, topic string) (string, error) {
	_, id, err := kclient.DescribeTopic(ctx, admin, topic)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		err = ownership.Invalid("topic "+topic, kclient.MissingTopic, "must exist", "check the name of the group or shard set, and start a member first")
	}
	return id, err
}

func (o *Observer) notify() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.changed.Notify()
}

func (o *Observer) nextChange() <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.changed.Next()
}

func (o *Observer) watchedHolder(ctx context.Context, slot, resource string, fresh bool) (_ ownership.Holder, err error) {
	v := o.view.Load()
	if fresh && v.err == nil {
		if v, err = o.current(ctx); err != nil {
			return ownership.Holder{}, err
		}
	}
	return v.holding(slot, resource).Holder, v.err
}
