package lease

import (
	"context"
	"errors"

	"github.com/tenure-go/tenure/ownership"
)

// waitFor returns nil when a claim may succeed: the row is free, or its holder's session has ended. It uses plain reads,
// and the claim decides. It returns an error only when ctx ends.
func (o *Ownership) waitFor(ctx context.Context, seen Grant) error {
	w := o.newWaiter(seen.Resource)
	defer w.close()
	w.follow(seen.Session, true)
	for {
		limit := ownership.MaxTTL
		ready, dead := o.deadSessions.known(seen.Session)
		if dead {
			limit = o.clock.Until(ready)
		}
		alive, err := w.wait(ctx, limit)
		if err != nil || dead && !o.clock.Now().Before(ready) {
			return err
		}
		switch row, err := o.peek(ctx, seen); {
		case errors.Is(err, ownership.ErrInvalid): // the claim reports it
			return nil
		case err != nil:
			w.readFailed()
		case row.Attempt == seen.Attempt:
			if !alive && !dead {
				return nil
			}
		case row.Free() || row.Session.IsZero() || o.isOurs(row.Session):
			return nil
		default:
			// Another waiter won, so wait for that one. A claim here would cost N waiters N linearizable reads at
			// each of N handovers.
			seen = row
			w.follow(seen.Session, true)
		}
	}
}

// peek rereads a row with a plain read. It returns last if the store's answer leaves the row out.
func (o *Ownership) peek(ctx context.Context, last Grant) (Grant, error) {
	ctx, cancel := o.request(ctx)
	defer cancel()
	state, err := o.store.Peek(ctx, o.store.Bucket(last.Resource), []string{last.Resource})
	if row, known := state.Row(last.Resource); known {
		return row, err
	}
	return last, err
}

// isOurs reports whether id is this process's session.
func (o *Ownership) isOurs(id ID) bool {
	s := o.sessions.current()
	return s != nil && s.id == id
}
