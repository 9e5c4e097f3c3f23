package kafka

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

// Holder implements [ownership.Ownership] by reading the claims log to its current end.
//
// The result is not linearizable. In the queue mode it is the earliest request, whose Acquire may not have returned yet. Otherwise
// a new tenure is visible when Acquire returns, unless the brokers take longer than Timing.RequestTimeout. A crashed owner is
// reported for about Timing.TTL. Use the result for routing and display; only a fence makes a write safe.
//
// With Config.Slots, a name without a tenure of its own reports the holder of its whole slot, if
// there is one (see [Ownership.Tenures]).
func (o *Ownership) Holder(ctx context.Context, resource string) (h ownership.Holder, err error) {
	err = o.withResource(ctx, "reading the holder of", resource, func(ctx context.Context, _ string) (err error) {
		h, err = o.member.Holder(ctx, resource)
		return err
	})
	return h, err
}

// Watch implements [ownership.Ownership] by following the claims log, without polling. It yields one
// error each time the process loses contact with the group.
func (o *Ownership) Watch(ctx context.Context, resource string) iter.Seq2[ownership.Holder, error] {
	return func(yield func(ownership.Holder, error) bool) {
		err := o.withResource(ctx, "watching", resource, func(ctx context.Context, _ string) error {
			source := holderSource{
				opts:    o.opts,
				changed: func() <-chan struct{} { return o.member.Changed(resource) },
				holder:  func(fresh bool) (ownership.Holder, error) { return o.member.WatchedHolder(ctx, resource, fresh) },
			}
			return watch(ctx, source, o.cfg.Timing.RenewEvery, resource, yield)
		})
		if errors.Is(err, ownership.ErrInvalid) || err != nil && ctx.Err() == nil {
			yield(ownership.Holder{}, err)
		}
	}
}

// holderSource is what an Ownership or an Observer knows about one resource.
type holderSource struct {
	opts    []kgo.Opt // of the clients that read
	changed func() <-chan struct{}
	holder  func(fresh bool) (ownership.Holder, error) // fresh reads the log to its end first.
}

// watch yields holders until ctx ends, or until yield returns false, in which case it returns nil.
func watch(ctx context.Context, source holderSource, retryEvery time.Duration, resource string, yield func(ownership.Holder, error) bool) error {
	var last ownership.Holder
	wasRefused := false
	for first, failing := true, false; ; {
		changed := source.changed()
		h, err := source.holder(first)
		refused := kclient.IsRefused(err, source.opts)
		switch {
		case ctx.Err() != nil:
		case err != nil:
			news := !failing || refused && !wasRefused // A broker that was down may now refuse the login.
			if news && !yield(ownership.Holder{}, fmt.Errorf("watching %s: %w", resource, kclient.Explain(err, source.opts))) {
				return nil
			}
		case first || h.Owner != last.Owner || h.Token != last.Token || h.Revoked != last.Revoked:
			first, last = false, h
			if !yield(h, nil) {
				return nil
			}
		}
		failing = err != nil
		wasRefused = refused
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
