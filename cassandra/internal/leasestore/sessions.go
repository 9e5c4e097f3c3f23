package leasestore

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

func (s *Store) sessionRoute(id lease.ID) cqlclient.Route {
	return cqlclient.Route{Keyspace: s.keyspace, Key: id[:], Probe: &s.probe}
}

func (s *Store) casSession(ctx context.Context, id lease.ID, stmt cqlclient.Statement) lease.Result[lease.Session] {
	return s.casSessionOn(ctx, s.sessionRoute(id), id, stmt)
}

func (s *Store) casSessionOn(ctx context.Context, route cqlclient.Route, id lease.ID, stmt cqlclient.Statement) lease.Result[lease.Session] {
	a, err := cqlclient.CAS(ctx, s.client, route, (*sessionRow).destinations, stmt)
	return result(a.Applied, err, func() lease.Session { return sessionOf(id, a.Rows) })
}

// sessionOf decodes a session's row. rows is empty if the row does not exist.
func sessionOf(id lease.ID, rows []sessionRow) lease.Session {
	s := lease.Session{ID: id}
	if len(rows) == 0 {
		return s
	}
	r := rows[0]
	s.Owner, s.Revoked = cqlclient.OrZero(r.owner), lease.ID(cqlclient.OrZero(r.revoked))
	if r.seq != nil {
		s.Found, s.Seq = true, *r.seq
	}
	s.Dead = cqlclient.OrZero(r.dead) || s.Seq < 0
	length := time.Duration(cqlclient.OrZero(r.ttl)) * time.Second
	if s.Dead {
		s.Wait, s.Age = length, certificateAge(cqlclient.OrZero(r.deadTTL))
	} else {
		s.TTL = length
	}
	return s
}

// certificateAge returns a lower bound on a certificate's age from its remaining TTL, which is 0 if it was not read.
func certificateAge(remaining int) time.Duration {
	written := certificateTTL
	switch {
	case remaining == 0:
		return 0
	case remaining < 30*oldCertificateTTL: // the margin covers a reader whose clock is behind the writer's
		written = oldCertificateTTL
	}
	return max(0, time.Duration(written-remaining)*time.Second-Granularity)
}

// Open implements [lease.Store].
func (s *Store) Open(ctx context.Context, n lease.Session) lease.Result[lease.Session] {
	ttl, err := wholeSeconds(n.TTL)
	if err != nil {
		return lease.NotSent[lease.Session](err)
	}
	return s.casSession(ctx, n.ID, s.stmts.open.Bind(cqlclient.Values{
		"id": cqlclient.UUID(n.ID), "owner": n.Owner, "seq": n.Seq, "ttl": ttl, cqlclient.TTLParam: ttl,
	}))
}

// Renew implements [lease.Store].
func (s *Store) Renew(ctx context.Context, n lease.Session, from int64, acknowledge lease.ID) lease.Result[lease.Session] {
	ttl, err := wholeSeconds(n.TTL)
	if err != nil {
		return lease.NotSent[lease.Session](err)
	}
	v := cqlclient.Values{
		"id": cqlclient.UUID(n.ID), "owner": n.Owner, "seq": n.Seq, "ttl": ttl, cqlclient.TTLParam: ttl,
		"expected": from, "acknowledged": nil,
	}
	if !acknowledge.IsZero() {
		v["acknowledged"] = cqlclient.UUID(acknowledge)
	}
	route := s.sessionRoute(n.ID)
	route.Repeats = &s.renewals
	return s.casSessionOn(ctx, route, n.ID, s.stmts.renew.Bind(v))
}

// Kill implements [lease.Store].
func (s *Store) Kill(ctx context.Context, id lease.ID, expect *int64, wait time.Duration) lease.Result[lease.Session] {
	v := cqlclient.Values{"id": cqlclient.UUID(id), "expected": nil, "ttl": secondsUp(wait), cqlclient.TTLParam: certificateTTL}
	if expect != nil && *expect < 0 {
		return s.casSession(ctx, id, s.stmts.recertify.Bind(v))
	}
	if expect != nil {
		v["expected"] = *expect
	} else if err := s.grantGuard.Admit(ctx, s.sessionRoute(id), true); err != nil {
		return lease.NotSent[lease.Session](markClosed(err))
	}
	ctx, cancel := ctxutil.NextRequest(ctx)
	defer cancel()
	return s.casSession(ctx, id, s.stmts.kill.Bind(v))
}

// Revoke implements [lease.Store].
func (s *Store) Revoke(ctx context.Context, id, attempt lease.ID, ttl time.Duration) lease.Result[lease.Session] {
	seconds, err := wholeSeconds(ttl)
	if err != nil {
		return lease.NotSent[lease.Session](err)
	}
	return s.casSession(ctx, id, s.stmts.revoke.Bind(cqlclient.Values{
		"id": cqlclient.UUID(id), "revoked": cqlclient.UUID(attempt), cqlclient.TTLParam: seconds,
	}))
}

// End implements [lease.Store].
func (s *Store) End(ctx context.Context, n lease.Session) lease.Result[lease.Session] {
	return s.casSession(ctx, n.ID, s.stmts.end.Bind(cqlclient.Values{"id": cqlclient.UUID(n.ID), "expected": n.Seq}))
}

// Session implements [lease.Store].
func (s *Store) Session(ctx context.Context, id lease.ID) (lease.Session, error) {
	return s.readSession(ctx, id, s.client.Serial())
}

// PeekSession implements [lease.Store].
func (s *Store) PeekSession(ctx context.Context, id lease.ID) (lease.Session, error) {
	return s.readSession(ctx, id, s.client.Quorum)
}

func (s *Store) readSession(ctx context.Context, id lease.ID, level cqlclient.Consistency) (lease.Session, error) {
	a, err := cqlclient.Read(ctx, s.client, s.sessionRoute(id), level, (*sessionRow).destinations,
		s.stmts.session.Bind(cqlclient.Values{"id": cqlclient.UUID(id)}))
	session := sessionOf(id, a.Rows)
	session.Permanent = len(a.Rows) > 0 && a.Rows[0].permanent()
	return session, storeError(err)
}

// wholeSeconds converts a TTL without rounding. Rounding down could give 0, and rounding up would extend the lease.
func wholeSeconds(ttl time.Duration) (int, error) {
	if ttl < time.Second || ttl%time.Second != 0 {
		return 0, ownership.Invalid("TTL", ttl, "must be a whole number of seconds, at least 1", "Cassandra counts in seconds, and 0 disables expiry")
	}
	return int(ttl / time.Second), nil
}

// secondsUp converts a delay to seconds, rounding up.
func secondsUp(d time.Duration) int {
	if d <= 0 {
		return 0
	}
	return int(min((d+time.Second-1)/time.Second, cqlclient.MaxTTL))
}
