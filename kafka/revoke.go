package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/ownership"
)

// Revoke asks the owner of one tenure, as an [Observer] reported it, to give it up. The owner ends the tenure with
// [ownership.ErrRevoked]. When the work has ended, the next waiter gets the resource. With Slots or Topics, the slot
// moves to another member if there is one, together with the other resources in it. A later tenure
// of the resource is never affected.
//
// Revoke returns when the request is in the claims log; use Watch to wait for the result. It neither joins the group
// nor removes a member: a frozen owner keeps the resource until its session expires.
//
// It needs the Observer's cfg and ACLs, and Write on the claims topic. [ownership.ErrUnknown] means that the request
// may have been written.
func Revoke(ctx context.Context, cfg Config, holder ownership.Holder, opts ...kgo.Opt) error {
	if holder.Vacant() {
		return nil
	}
	o, err := observe(ctx, cfg.withDefaults(), opts)
	if err != nil {
		return fmt.Errorf("kafka.Revoke: %w", err)
	}
	defer o.Close(ctx)
	return o.withResource(ctx, "revoking", holder.Resource, func(ctx context.Context, slot string) error {
		log := o.view.Load().log
		record := claimlog.Record{Kind: claimlog.KindRevoke, Resource: holder.Resource, Owner: holder.Owner.String(), Token: holder.Token}
		if log.Queued() {
			var current bool
			if record, current = revocationOf(log, holder); !current {
				return nil
			}
		} else if log.IsSlotTenure(slot, holder.Token) { // Readers must see the revocation under every name in the slot.
			record.Resource = slot
		}
		return appendOutcome(log.Publish(ctx, record))
	})
}

// appendOutcome marks the error of an append as unknown, unless the brokers have refused it.
func appendOutcome(err error) error {
	if err == nil || errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return err
	}
	return fmt.Errorf("%w: %w", ownership.ErrUnknown, err)
}

// revocationOf returns the record that revokes a tenure of the queue mode. It returns false if the tenure has ended.
func revocationOf(log *claimlog.Log, holder ownership.Holder) (claimlog.Record, bool) {
	head, _, ok := log.Head(holder.Resource)
	if !ok || head.Token != holder.Token {
		return claimlog.Record{}, false
	}
	return claimlog.Record{
		Kind:     claimlog.KindRevocation,
		Attempt:  head.Attempt,
		Resource: head.Resource,
		Owner:    head.Owner,
		Session:  head.Session,
		Token:    head.Token,
	}, true
}
