package cqlclient

import (
	"context"

	"github.com/gocql/gocql"
)

type leaseSessionKey struct{}

// OnLeaseSession returns a context whose reads, transactions and PREPARE requests use the LeaseSession, if p has one. It is for
// the small requests of a takeover. They follow one another, and each would otherwise wait behind the application's data.
func (p *Policy) OnLeaseSession(ctx context.Context) context.Context {
	if p.NoHostLookup { // Without the lookup, the two sessions have different ids for one node.
		return ctx
	}
	session := p.LeaseSession.Load()
	if session == nil {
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
