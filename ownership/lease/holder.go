package lease

import (
	"context"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// Holder implements [ownership.Ownership] with linearizable reads of the grant and its session. If the session is
// dead it reads the grant again, because another process may have claimed it in between. After
// [Ownership.RevokeForce] it reports the holder as Revoked until its lease has ended.
func (o *Ownership) Holder(ctx context.Context, resource string) (ownership.Holder, error) {
	if err := ownership.CheckResource(resource); err != nil {
		return ownership.Holder{}, fmt.Errorf("reading the holder: %w", err)
	}
	ctx, leave, err := o.enter(ctx)
	if err != nil {
		return ownership.Holder{}, fmt.Errorf("reading the holder of %s: %w", resource, err)
	}
	defer leave()
	_, _, h, err := o.holder(ctx, resource)
	if err != nil {
		return ownership.Holder{}, fmt.Errorf("reading the holder of %s: %w", resource, err)
	}
	return h, nil
}

func (o *Ownership) holder(ctx context.Context, resource string) (Grant, Session, ownership.Holder, error) {
	bucket := o.store.Bucket(resource)
	var before Grant
	var ready time.Time // when before becomes claimable, if its session was ended by force
	for again := false; ; again = true {
		state, err := o.readGrants(ctx, bucket, []string{resource})
		if err != nil {
			return Grant{}, Session{}, ownership.Holder{}, err
		}
		row, _ := state.Row(resource)
		vacant := ownership.Holder{Resource: resource, Fence: state.Fence}
		if row.Free() || again && row.Attempt == before.Attempt {
			if h := o.withRevocation(holderOf(row, state.Fence), ready); h.Revoked && !row.Free() {
				return row, Session{}, h, nil
			}
			return row, Session{}, vacant, nil
		}
		s, err := o.readConfirmedSession(ctx, row.Session)
		if err != nil {
			return Grant{}, Session{}, ownership.Holder{}, err
		}
		if s.Alive() {
			return row, s, holderOf(row, state.Fence), nil
		}
		before = row
		ready = time.Time{}
		if s.Wait > 0 {
			_, ready, _ = o.interpret(row.Session, s)
		}
	}
}

// withRevocation marks h as revoked if its session is dead but its lease has not ended. ready is when the session's
// grants become claimable, or zero.
func (o *Ownership) withRevocation(h ownership.Holder, ready time.Time) ownership.Holder {
	if end := ready.Add(-o.cfg.LockDelay); o.clock.Now().Before(end) {
		h.Revoked = true
		h.RevokedUntil = o.clock.Wall(end)
	}
	return h
}

func holderOf(g Grant, fence ownership.Token) ownership.Holder {
	return ownership.Holder{
		Resource: g.Resource, Owner: ownership.ParseOwner(g.Owner), Token: g.Token, Fence: max(fence, g.Token)}
}
