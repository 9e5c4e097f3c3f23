package kafka

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/tenure-go/tenure/internal/wake"
	"github.com/tenure-go/tenure/ownership"
)

// Holder implements [ownership.Ownership] by reading the claims log to its current end.
//
// The result is not linearizable. In the queue mode it is the earliest request, whose Acquire may not have returned
// yet. Otherwise owners publish their status asynchronously: a new tenure is visible when Acquire returns, unless the
// brokers take longer than Timing.RequestTimeout. A crashed owner is reported for about Timing.TTL. Use the result for
// routing and display; only a fence makes a write safe.
//
// With Config.Slots, a name without a tenure of its own reports the holder of its whole slot, if
// there is one (see [Ownership.Tenures]).
func (o *Ownership) Holder(ctx context.Context, resource string) (h ownership.Holder, err error) {
	err = o.withResource(ctx, "reading the holder of", resource, func(ctx context.Context, slot string) (err error) {
		if o.queue != nil {
			h, err = o.queue.Holder(ctx, resource)
			return err
		}
		h, err = o.holder(ctx, slot, resource)
		return err
	})
	return h, err
}

func (o *Ownership) holder(ctx context.Context, slot, resource string) (ownership.Holder, error) {
	log, err := o.currentLog()
	if err == nil {
		err = log.Sync(ctx)
	}
	if err == nil {
		return log.Holder(slot, resource).Holder, nil
	}
	if ctx.Err() != nil && !errors.Is(err, context.Cause(ctx)) {
		err = errors.Join(context.Cause(ctx), err)
	}
	return ownership.Holder{}, err
}

// Watch implements [ownership.Ownership] by following the claims log, without polling. It yields one
// error each time the process loses contact with the group.
func (o *Ownership) Watch(ctx context.Context, resource string) iter.Seq2[ownership.Holder, error] {
	return func(yield func(ownership.Holder, error) bool) {
		err := o.withResource(ctx, "watching", resource, func(ctx context.Context, slot string) error {
			if o.queue != nil {
				return watch(ctx, queueHolders{o.queue, o.timing}, o.timing.RenewEvery, resource, resource, yield)
			}
			return watch(ctx, o, o.timing.RenewEvery, slot, resource, yield)
		})
		if errors.Is(err, ownership.ErrInvalid) || err != nil && ctx.Err() == nil {
			yield(ownership.Holder{}, err)
		}
	}
}

// holderSource is an Ownership or an Observer.
type holderSource interface {
	slotChanged(slot string) <-chan struct{}
	watchedHolder(ctx context.Context, slot, resource string, fresh bool) (ownership.Holder, error)
}

// watch yields holders until ctx ends, or until yield returns false, in which case it returns nil.
func watch(ctx context.Context, o holderSource, retryEvery time.Duration, slot, resource string, yield func(ownership.Holder, error) bool) error {
	var last ownership.Holder
	for first, failing := true, false; ; {
		changed := o.slotChanged(slot)
		h, err := o.watchedHolder(ctx, slot, resource, first)
		switch {
		case ctx.Err() != nil:
		case err != nil:
			if !failing && !yield(ownership.Holder{}, fmt.Errorf("watching %s: %w", resource, err)) {
				return nil
			}
		case first || h.Owner != last.Owner || h.Token != last.Token || h.Revoked != last.Revoked:
			first, last = false, h
			if !yield(h, nil) {
				return nil
			}
		}
		failing = err != nil
		var again <-chan time.Time
		if first { // Retry the first read even if the slot never changes.
			again = time.After(retryEvery)
		}
		select {
		case <-changed:
		case <-again:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// watchedHolder returns the holder from the records read so far, or from the whole log if fresh is set.
func (o *Ownership) watchedHolder(ctx context.Context, slot, resource string, fresh bool) (ownership.Holder, error) {
	o.mu.Lock()
	safe, _ := o.deadlines()
	failed := o.session.proofErr
	o.mu.Unlock()
	log, err := o.currentLog()
	switch {
	case err != nil:
		return ownership.Holder{}, err
	case failed != nil && !safe.IsZero() && !o.clock.Now().Before(safe):
		return ownership.Holder{}, fmt.Errorf("disconnected from the group, so the holder may be out of date: %w", failed)
	case fresh:
		ctx, cancel := context.WithTimeout(ctx, o.timing.RequestTimeout)
		defer cancel()
		return o.holder(ctx, slot, resource)
	}
	return log.Holder(slot, resource).Holder, nil
}

// slotChanged returns a channel that is closed at the next status or revocation of a resource in the slot.
func (o *Ownership) slotChanged(slot string) <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.watchers[slot] == nil {
		o.watchers[slot] = &wake.Broadcast{}
	}
	return o.watchers[slot].Next()
}

// wakeSlotWatchers wakes every Watch in a resource's slot. The caller holds mu.
func (o *Ownership) wakeSlotWatchers(resource string) {
	if slot, _ := o.cfg.mapping().SlotOf(resource); o.watchers[slot] != nil {
		o.watchers[slot].Notify()
		delete(o.watchers, slot)
	}
}

// wakeWatchers wakes every Watch after a change in the health of the log or the session.
func (o *Ownership) wakeWatchers() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, b := range o.watchers {
		b.Notify()
	}
	clear(o.watchers)
}
