package kafka

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// Event is one thing that the claims log says of a slot.
type Event struct {
	Kind  EventKind
	Slot  string // "topic/partition"
	Owner ownership.Owner
	Token ownership.Token
	Time  time.Time // when it was written, by the clock of whoever wrote it
}

// EventKind is what happened.
type EventKind string

// What the claims log tells. A claim that no Held follows never came to anything, or
// its note is not there yet. Ended may be missing where the owner died and nobody has
// followed.
const (
	Claimed EventKind = "claimed"
	Held    EventKind = "held"
	Ended   EventKind = "ended"
)

// History returns the events of a resource that are still in the claims log, oldest first. Compaction
// eventually leaves only the last claim and the last status of each resource. With Config.Slots, a
// slot's history includes its names, and a name's history includes tenures of the whole slot.
// History reads the entire log.
func (o *Ownership) History(ctx context.Context, resource string) ([]Event, error) {
	var events []Event
	err := o.withResource(ctx, "reading the history of", resource, func(ctx context.Context, slot string) error {
		log, err := o.currentLog()
		if err != nil {
			return err
		}
		return log.replay(ctx, func(c change, written time.Time) {
			if in, _ := o.slotOf(c.slot); c.isSummary() || c.slot != resource && c.slot != slot && in != resource {
				return
			}
			e := Event{Kind: Ended, Slot: slot, Owner: ownership.ParseOwner(c.owner), Token: max(c.grant, c.token), Time: written}
			if c.kind == kindClaim {
				e.Kind = Claimed
			} else if c.held {
				e.Kind = Held
			}
			if e.Token > 0 {
				events = append(events, e)
			}
		})
	})
	if err != nil {
		return nil, err
	}
	return events, nil
}
