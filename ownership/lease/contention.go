package lease

import (
	"context"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/retry"
)

// On Cassandra, requests that need consensus time each other out when they overlap on one partition. Under Paxos v1 that includes
// linearizable reads, and between distant sites each request lasts long enough to overlap with others. On a quorumStore, this
// package therefore follows two rules:
//
//  1. A question about a grant or a session is answered by a plain read. So Holder, Watch, and TryAcquire on a held resource
//     cannot delay a renewal, a claim or a release. Only an expiry needs more; see expiry.go. The model reads.pml shows that
//     the answers are still linearizable.
//  2. A write whose outcome is unknown is repeated only after the pause of a retry.Contention, and only while plain reads succeed.
//
// Any other store gets linearizable reads and a short backoff, because its plain reads may be stale.

// quorumStore is a [Store] that can promise more than the interface requires of Peek and PeekSession.
type quorumStore interface {
	// HasMonotonicReads reports whether a plain read shows every write that has returned Applied, or that any earlier read has shown.
	HasMonotonicReads() bool
}

func hasMonotonicReads(store Store) bool {
	quorum, ok := store.(quorumStore)
	return ok && quorum.HasMonotonicReads()
}

// readGrants returns the current rows of some resources of one bucket.
func (o *Ownership) readGrants(ctx context.Context, bucket string, resources []string) (Bucket, error) {
	read := o.store.Grants
	if o.monotonicReads {
		read = o.store.Peek
	}
	return ctxutil.Patiently(ctx, o.timeout, func(ctx context.Context) (Bucket, error) { return read(ctx, bucket, resources) })
}

// readSession returns the current row of a session, except that it can show an expiry too early.
func (o *Ownership) readSession(ctx context.Context, id ID) (Session, error) {
	read := o.store.Session
	if o.monotonicReads {
		read = o.store.PeekSession
	}
	return ctxutil.Patiently(ctx, o.timeout, func(ctx context.Context) (Session, error) { return read(ctx, id) })
}

// contender paces the retries of one write.
type contender struct {
	retry.Contention
	polls retry.Backoff
}

// newContender returns a contender whose polls follow the given backoff.
func (o *Ownership) newContender(polls retry.Backoff) *contender {
	c := &contender{polls: polls}
	if o.monotonicReads {
		c.Max = o.timing.TTL
	}
	return c
}

// sleep waits for the next poll or attempt. It returns the cause of ctx if ctx ends first.
func (c *contender) sleep(ctx context.Context) error {
	return retry.Sleep(ctx, c.Shorten(c.polls.Next()))
}
