package lease

import (
	"context"
	"fmt"

	"github.com/tenure-go/tenure/ownership"
)

// Holder implements [ownership.Ownership] with linearizable reads of the grant and its session. If the session is
// dead it reads the grant again, because another process may have claimed it in between.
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
	for again := false; ; again = true {
		rctx, cancel := o.request(ctx)
		state, err := o.store.Grants(rctx, bucket, []string{resource})
		cancel()
		if err != nil {
			return Grant{}, Session{}, ownership.Holder{}, err
		}
		row, _ := state.Row(resource)
		vacant := ownership.Holder{Resource: resource, Fence: state.Fence}
		if row.Free() || again && row.Attempt == before.Attempt {
			return row, Session{}, vacant, nil
		}
		rctx, cancel = o.request(ctx)
		s, err := o.store.Session(rctx, row.Session)
		cancel()
		if err != nil {
			return Grant{}, Session{}, ownership.Holder{}, err
		}
		if s.Alive() {
			return row, s, holderOf(row, state.Fence), nil
		}
		before = row
	}
}

func holderOf(g Grant, fence ownership.Token) ownership.Holder {
	return ownership.Holder{
		Resource: g.Resource, Owner: ownership.ParseOwner(g.Owner), Token: g.Token, Fence: max(fence, g.Token)}
}
