package kafka

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/slotname"
	"github.com/tenure-go/tenure/ownership"
)

// Event is one entry of a resource's [Ownership.History].
type Event struct {
	Kind  EventKind
	Slot  string // "topic/partition"; empty in the queue mode.
	Owner ownership.Owner
	Token ownership.Token
	Time  time.Time // By the writer's clock.
}

// EventKind is the type of an Event.
type EventKind string

// Event kinds. A claim without a later Held was never confirmed, or its status is not published yet. Ended
// is missing if the owner crashed and no member has been assigned the slot since. In the queue mode, Claimed is a
// request and Held is the moment when it became the earliest, even if its process had died by then.
const (
	Claimed EventKind = "claimed"
	Held    EventKind = "held"
	Ended   EventKind = "ended"
	Revoked EventKind = "revoked" // An operator called [Revoke].
)

// History returns the events of a resource that are still in the claims log, oldest first. Compaction
// eventually leaves only the last claim and the last status of each resource, or in the queue mode only the current
// requests. With Config.Slots, a slot's history includes its names, and a name's history includes tenures of the
// whole slot.
// History reads the entire log.
func (o *Ownership) History(ctx context.Context, resource string) ([]Event, error) {
	var events []Event
	err := o.withResource(ctx, "reading the history of", resource, func(ctx context.Context, slot string) error {
		log, err := o.member.Log()
		if err != nil {
			return err
		}
		events, err = readHistory(ctx, log, o.cfg.mapping(), slot, resource)
		return err
	})
	return events, err
}

func readHistory(ctx context.Context, log *claimlog.Log, mapping slotname.Mapping, slot, resource string) (events []Event, _ error) {
	err := log.Replay(ctx, func(c claimlog.Change, written time.Time) {
		if c.Kind == claimlog.KindRequest || c.Kind == claimlog.KindRevocation || c.Kind == claimlog.KindTombstone {
			events = append(events, queueEvents(c, resource, written)...)
			return
		}
		if in, _ := mapping.SlotOf(c.Resource); c.IsSummary() || c.Resource != resource && c.Resource != slot && in != resource {
			return
		}
		e := Event{Kind: Ended, Slot: slot, Owner: ownership.ParseOwner(c.Owner), Token: max(c.Granted, c.Token), Time: written}
		if c.Kind == claimlog.KindClaim {
			e.Kind = Claimed
		} else if c.Kind == claimlog.KindRevoke {
			e.Kind = Revoked
		} else if c.Held {
			e.Kind = Held
		}
		if e.Token > 0 && c.Kind != claimlog.KindAddress {
			events = append(events, e)
		}
	})
	if err != nil {
		return nil, err
	}
	return events, nil
}

// queueEvents returns what a record of the queue mode means for a resource.
func queueEvents(c claimlog.Change, resource string, written time.Time) (events []Event) {
	add := func(kind EventKind, name, owner string, token ownership.Token) {
		if name == resource && token != 0 {
			events = append(events, Event{Kind: kind, Owner: ownership.ParseOwner(owner), Token: token, Time: written})
		}
	}
	switch {
	case c.Kind == claimlog.KindRequest:
		add(Claimed, c.Resource, c.Owner, c.Granted)
	case c.Kind == claimlog.KindRevocation:
		add(Revoked, c.Resource, c.Owner, c.Token)
	case c.WasHead:
		add(Ended, c.Removed.Resource, c.Removed.Owner, c.Removed.Token)
	}
	add(Held, c.NewHead.Resource, c.NewHead.Owner, c.NewHead.Token)
	return events
}
