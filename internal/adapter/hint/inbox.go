package hint

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

// A waiter of package lease subscribes to a holder's session, and the holder keeps a hint in that waiter's inbox while the
// session is alive.
const (
	// SubscriptionFormat is the value of a subscription.
	SubscriptionFormat = "1"
	// maxSubscribers bounds the writes that one release causes. Further subscribers keep polling the holder.
	maxSubscribers = 64
)

// SubscribersScope has one key for each subscriber of a session: the name of its inbox.
func SubscribersScope(session string) string { return "subscribers/" + session }

// InboxScope has one key for each holder: the id of its session.
func InboxScope(name string) string { return "inbox/" + name }

// Subscribers returns the names of the inboxes to which a session writes.
func Subscribers(ctx context.Context, store Store, session string) (names []string, _ error) {
	values, err := store.Hints(ctx, SubscribersScope(session))
	for name, format := range values {
		if format == SubscriptionFormat {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names[:min(len(names), maxSubscribers)], err
}

// ClearInboxes removes a session's hints from all inboxes, so that their waiters read the session. ttl is that of the session.
func ClearInboxes(ctx context.Context, store Store, session string, ttl time.Duration) error {
	names, err := Subscribers(ctx, store, session)
	errs := make([]error, len(names))
	var writes sync.WaitGroup
	for i, name := range names {
		writes.Go(func() {
			errs[i] = store.PutHint(ctx, Hint{Scope: InboxScope(name), Key: session, Version: time.Now().UnixMicro(), TTL: ttl})
		})
	}
	writes.Wait()
	return cmp.Or(err, cmp.Or(errs...))
}
