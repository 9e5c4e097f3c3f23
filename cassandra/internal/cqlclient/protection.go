package cqlclient

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
)

// Only a session whose connections are wholeFrameConns may write. gocql exposes neither the host policy nor the dialer of a
// session, so both record the sessions that they serve:
//
//  1. gocql passes a new session to its host policy before it dials.
//  2. The session then dials with a context of its own. A proxyDialer that meets a new context is therefore that session's dialer.
//     The context tells it from an earlier session of the same configuration, which may be reconnecting.

// installation is what Install has left in one session.
type installation struct {
	policy    weak.Pointer[Policy] // The session keeps it alive. A strong pointer would keep the session alive in turn.
	hasDialer atomic.Bool
	leases    weak.Pointer[gocql.Session] // See Pair. It is weak too, because the lease session refers to this one.
}

// installations maps a weak.Pointer[gocql.Session] to its *installation, until the session is collected.
var installations sync.Map

// register records that p is the host policy of a session.
func (p *Policy) register(s *gocql.Session) {
	key := weak.Make(s)
	installed := &installation{policy: weak.Make(p)}
	if _, known := installations.LoadOrStore(key, installed); known {
		return // A second Install has wrapped p in another Policy.
	}
	runtime.AddCleanup(s, installations.Delete, any(key))
	p.dialer.sessions.expect(installed)
}

// installationOf returns nil for a session with another host policy.
func installationOf(s *gocql.Session) *installation {
	found, _ := installations.Load(weak.Make(s))
	installed, _ := found.(*installation)
	return installed
}

// dialedSessions applies rule 2 for one dialer.
type dialedSessions struct {
	mu       sync.Mutex
	starting *installation     // of the latest session, until that has dialed
	contexts []context.Context // of the sessions that have dialed
}

func (d *dialedSessions) expect(starting *installation) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.starting = starting
	d.contexts = slices.DeleteFunc(d.contexts, func(ctx context.Context) bool { return ctx.Err() != nil })
}

func (d *dialedSessions) noteDial(ctx context.Context) {
	d.mu.Lock()
	defer d.mu.Unlock()
	isSame := func(earlier context.Context) bool { return earlier.Done() == ctx.Done() }
	if d.starting == nil || ctx.Err() != nil || slices.ContainsFunc(d.contexts, isSame) {
		return
	}
	d.starting.hasDialer.Store(true)
	d.starting = nil
	d.contexts = append(d.contexts, ctx)
}

// Policy returns the session's host policy, or nil if the session did not go through Configure.
func (c *Client) Policy() *Policy {
	if c.installed == nil {
		return nil
	}
	return c.installed.policy.Value()
}

// CheckProtected returns an [ownership.InvalidError] unless the session may write. It sends no request.
func (c *Client) CheckProtected() error {
	const rule = "must have the dialer and the host policy of cassandra.Configure, or a write that times out can corrupt rows"
	switch {
	case c.installed == nil:
		return ownership.Invalid("session", "not from Open, Connect or Configure, or has another host policy since", rule,
			"open it with cassandra.Connect, or call cassandra.Configure just before CreateSession, after setting any HostSelectionPolicy")
	case !c.installed.hasDialer.Load():
		return ownership.Invalid("session", "using a HostDialer that was set after Configure", rule, "set HostDialer before you call cassandra.Configure")
	}
	return nil
}

// sendWrite is send for a request that changes data or the schema.
func sendWrite[T any](ctx context.Context, c *Client, r Route, f func(context.Context) (T, error)) (T, error) {
	if err := c.CheckProtected(); err != nil {
		var none T
		return none, &notSentError{err}
	}
	return send(ctx, r, f)
}
