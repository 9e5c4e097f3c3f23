package cqlclient

import (
	"cmp"
	"context"
	"weak"

	"github.com/gocql/gocql"
)

// A connection sends its requests in order, so on a full link a renewal would wait behind all the data that the application has
// queued. cassandra.Open therefore makes two sessions. The data session is the application's, and also serves fences and journals.
// The lease session serves renewals, claims and the small requests of a takeover.

// Pair records that leases is the lease session of data. Both must come from Configure, and data must not be in use yet.
//
// The data session then also logs in as a new user when the lease session does. This package never sees the denial of a plain
// query, so a session that has only those would keep the former user.
func Pair(data, leases *gocql.Session) {
	installed := installationOf(data)
	installed.leases = weak.Make(leases)

	leader := installationOf(leases).policy.Value().dialer.userChange
	follower := installed.policy.Value().dialer.userChange
	if leader != nil {
		leader.follower.Store(follower)
	}
}

// LeaseSession returns the lease session of a data session. It returns any other session itself.
func LeaseSession(session *gocql.Session) *gocql.Session {
	installed := installationOf(session)
	if installed == nil {
		return session
	}
	return cmp.Or(installed.leases.Value(), session)
}

type leaseSessionKey struct{}

// OnLeaseSession returns a context whose reads, transactions and PREPARE requests use the lease session, if there is one. It is for
// the small requests of a takeover. They follow one another, and each would otherwise wait behind the application's data.
func (c *Client) OnLeaseSession(ctx context.Context) context.Context {
	session := LeaseSession(c.session)
	if session == c.session || c.Policy().NoHostLookup { // Without the lookup, the two sessions have different ids for one node.
		return ctx
	}
	return context.WithValue(ctx, leaseSessionKey{}, session)
}

// sessionFor returns the session that carries a request.
func (c *Client) sessionFor(ctx context.Context) *gocql.Session {
	if session, ok := ctx.Value(leaseSessionKey{}).(*gocql.Session); ok {
		return session
	}
	return c.session
}

// policyFor returns the host policy of that session, or nil if it has none from Configure.
func (c *Client) policyFor(ctx context.Context) *Policy {
	session := c.sessionFor(ctx)
	if session == c.session {
		return c.Policy()
	}
	if installed := installationOf(session); installed != nil {
		return installed.policy.Value()
	}
	return nil
}
