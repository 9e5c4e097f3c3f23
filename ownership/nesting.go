package ownership

import (
	"context"
	"errors"
	"strconv"
)

// holdsKey asks a context whether it belongs to running work under a tenure. Without a token, it stands for any tenure of the resource.
type holdsKey struct {
	resource string
	owner    Owner
	token    Token
}

// matches reports whether key is a holdsKey for t.
func (t *Tenure) matches(key any) bool {
	k, ok := key.(holdsKey)
	return ok && (k == holdsKey{resource: t.resource} || k == holdsKey{t.resource, t.owner, t.token})
}

// refuseNesting fails if a wait for resource would wait for the work that ctx belongs to. Another keyspace or group can have the same
// name, and two clients can share one, so only own's holder tells. It is read only if ctx holds that name somewhere.
func refuseNesting(ctx context.Context, own Ownership, resource string) error {
	for backoff := newRunBackoff(); ctx.Value(holdsKey{resource: resource}) != nil; {
		h, err := own.Holder(ctx, resource)
		switch {
		case err == nil && !h.Vacant() && ctx.Value(holdsKey{resource, h.Owner, h.Token}) != nil:
			return Invalid("resource", strconv.Quote(shorten(resource)), "must not be held by the calling work, because locks are not reentrant",
				"pass the tenure down, or take the lock after that work has returned")
		case err == nil:
			return nil
		case errors.Is(err, ErrClosed) || errors.Is(err, ErrInvalid):
			return err
		case backoff.Wait(ctx) != nil:
			return endedBy(ctx, err)
		}
	}
	return nil
}
