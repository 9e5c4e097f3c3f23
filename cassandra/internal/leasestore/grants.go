package leasestore

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

func (s *Store) bucketRoute(bucket string) cqlclient.Route {
	return cqlclient.Route{Keyspace: s.keyspace, Key: []byte(bucket), Probe: &s.probe}
}

// Claim implements [lease.Store].
func (s *Store) Claim(ctx context.Context, c lease.Claim) lease.Result[lease.Bucket] {
	stmts, err := s.claimStatements(c)
	if err == nil {
		defer s.prepareAhead(ctx, c.Bucket)()
		err = s.admitClaim(ctx, c)
	}
	if err != nil {
		return lease.NotSent[lease.Bucket](err)
	}
	ctx, cancel := ctxutil.NextRequest(ctx)
	defer cancel()
	a, err := cqlclient.CAS(ctx, s.client, s.bucketRoute(c.Bucket), (*grantRow).destinations, stmts...)
	return result(a.Applied, err, func() lease.Bucket { return bucketOf(c.Bucket, a) })
}

// prepareAhead has a bucket's coordinator prepare the statements of a claim and its release together.
func (s *Store) prepareAhead(ctx context.Context, bucket string) (stop func()) {
	texts := append(s.grantGuard.Texts(), s.stmts.fence.CQL, s.stmts.insert.CQL, s.stmts.take.CQL, s.stmts.freeRow.CQL)
	return s.client.PrepareAhead(ctx, s.bucketRoute(bucket), texts...)
}

// PrepareClaim renews the guard's reading if it is too old, so that a claim that follows soon is one request.
func (s *Store) PrepareClaim(ctx context.Context, bucket string) {
	_ = s.grantGuard.Admit(ctx, s.bucketRoute(bucket), false) // The claim applies the guard again, and reports its error.
}

// TokenTime returns the earlier of this process's time and a node's, so one clock that is ahead cannot raise the tokens (model rule
// TimeIsBounded). A clock that is behind leaves nothing in the fence, and matters only just after a loss of data.
func (s *Store) TokenTime(ctx context.Context, bucket string) (time.Time, error) {
	server, err := s.grantGuard.ServerTime(ctx, s.bucketRoute(bucket))
	if err != nil {
		return time.Time{}, markClosed(err)
	}
	if local := time.Now(); local.Before(server) {
		return local, nil
	}
	return server, nil
}

// admitClaim applies the guard.
func (s *Store) admitClaim(ctx context.Context, c lease.Claim) error {
	rowMissing := c.Fence == 0 || slices.ContainsFunc(c.Rows, func(r lease.ClaimRow) bool { return !r.Found })
	return markClosed(s.grantGuard.Admit(ctx, s.bucketRoute(c.Bucket), rowMissing))
}

// claimStatements builds the batch. The counter update comes first, because gocql routes a batch by its first
// statement.
func (s *Store) claimStatements(c lease.Claim) ([]cqlclient.Statement, error) {
	fence := cqlclient.Values{"bucket": c.Bucket, "next": int64(c.Next), "expected": nil}
	if c.Fence > 0 {
		fence["expected"] = int64(c.Fence)
	}
	stmts := []cqlclient.Statement{s.stmts.fence.Bind(fence)}
	seen := make(map[string]bool, len(c.Rows))
	for _, r := range c.Rows {
		// Two INSERT IF NOT EXISTS of one row in a batch would both succeed and merge their cells.
		if seen[r.Resource] {
			return nil, ownership.Invalid("resource", fmt.Sprintf("%q", r.Resource), "must appear once in a claim", "")
		}
		seen[r.Resource] = true
		v := cqlclient.Values{
			"bucket": c.Bucket, "resource": r.Resource, "held": int64(c.Next), "session": cqlclient.UUID(c.Session),
			"attempt": cqlclient.UUID(c.Attempt), "owner": c.Owner, "over": cqlclient.UUID(r.Over),
		}
		switch {
		case !r.Found:
			stmts = append(stmts, s.stmts.insert.Bind(v))
			continue
		case r.Over == noAttempt:
			v["over"] = nil
		}
		stmts = append(stmts, s.stmts.take.Bind(v))
	}
	valid := c.Next > c.Fence && c.Fence >= 0 && (len(c.Rows) == 0 || !c.Attempt.IsZero())
	return stmts, checkBatch(valid, len(c.Rows))
}

// checkBatch rejects a batch that would break the table's invariants.
func checkBatch(valid bool, rows int) error {
	switch {
	case !valid:
		return ownership.Invalid("claim", "inconsistent", "must carry an attempt and a token above the fence", "")
	case rows > maxBatch:
		return ownership.Invalid("batch", fmt.Sprintf("%d rows", rows), fmt.Sprintf("must have at most %d", maxBatch), "split it")
	}
	return nil
}

// Release implements [lease.Store].
func (s *Store) Release(ctx context.Context, bucket string, grants []lease.Grant) lease.Result[lease.Bucket] {
	if len(grants) == 0 {
		return lease.Applied[lease.Bucket]()
	}
	stmts := make([]cqlclient.Statement, 0, len(grants))
	for _, g := range grants {
		if g.Attempt.IsZero() { // a zero attempt would match a free row
			return lease.NotSent[lease.Bucket](checkBatch(false, 0))
		}
		v := cqlclient.Values{"bucket": bucket, "resource": g.Resource, "expected": cqlclient.UUID(g.Attempt), "none": cqlclient.UUID{}}
		if g.Attempt == noAttempt {
			v["expected"] = nil
		}
		stmts = append(stmts, s.stmts.freeRow.Bind(v))
	}
	if err := checkBatch(true, len(grants)); err != nil {
		return lease.NotSent[lease.Bucket](err)
	}
	a, err := cqlclient.CAS(ctx, s.client, s.bucketRoute(bucket), (*grantRow).destinations, stmts...)
	return result(a.Applied, err, func() lease.Bucket { return bucketOf(bucket, a) })
}

// bucketOf decodes the response to a batch whose condition failed. The server returns:
//
//   - every existing row of the batch in full, if a condition is IF NOT EXISTS or names all columns (see
//     returnGrant);
//   - only the static row, if none of those rows exists;
//   - only the condition columns, for other conditions;
//   - nothing, if the partition does not exist.
//
// Incomplete rows are omitted, and the bucket is then marked Partial.
func bucketOf(name string, a cqlclient.Result[grantRow]) lease.Bucket {
	b := lease.Bucket{Name: name, Rows: map[string]lease.Grant{}}
	whole := a.Columns["resource"] && a.Columns["held"] && a.Columns["session"] && a.Columns["attempt"] && a.Columns["owner"]
	b.Partial = !whole || !a.Columns["fence"]
	for _, r := range a.Rows {
		b.Fence = max(b.Fence, ownership.Token(cqlclient.OrZero(r.fence)))
		if whole && r.resource != nil {
			b.Rows[*r.resource] = grantOf(r)
		}
	}
	return b
}

// noAttempt represents a null attempt, which only a manual edit produces. It differs from the free marker, so the
// row can be claimed once its session is gone.
var noAttempt = lease.ID(bytes.Repeat([]byte{0xff}, 16))

func grantOf(r grantRow) lease.Grant {
	g := lease.Grant{
		Resource: cqlclient.OrZero(r.resource), Found: true, Token: ownership.Token(cqlclient.OrZero(r.held)),
		Session: lease.ID(cqlclient.OrZero(r.session)), Attempt: noAttempt, Owner: cqlclient.OrZero(r.owner),
	}
	if r.attempt != nil {
		g.Attempt = lease.ID(*r.attempt)
	}
	return g
}

// Grants implements [lease.Store].
func (s *Store) Grants(ctx context.Context, bucket string, resources []string) (lease.Bucket, error) {
	return s.readBucket(ctx, bucket, resources, s.client.Serial())
}

// Peek implements [lease.Store]. It reads at quorum, because one replica that missed a commit would report a false
// loss.
func (s *Store) Peek(ctx context.Context, bucket string, resources []string) (lease.Bucket, error) {
	if s.grantGuard.Used() { // This process makes claims, and one usually follows.
		defer s.prepareAhead(ctx, bucket)()
	}
	return s.readBucket(ctx, bucket, resources, s.client.Quorum)
}

func (s *Store) readBucket(ctx context.Context, bucket string, resources []string, level cqlclient.Consistency) (lease.Bucket, error) {
	b := lease.Bucket{Name: bucket, Rows: map[string]lease.Grant{}}
	fetch := func(stmt cqlclient.Statement) error {
		ctx, cancel := ctxutil.NextRequest(ctx)
		defer cancel()
		a, err := cqlclient.Read(ctx, s.client, s.bucketRoute(bucket), level, (*grantRow).destinations, stmt)
		for _, r := range a.Rows {
			b.Fence = max(b.Fence, ownership.Token(cqlclient.OrZero(r.fence)))
			if r.resource != nil {
				b.Rows[*r.resource] = grantOf(r)
			}
		}
		return storeError(err)
	}
	if s.smallBuckets {
		err := fetch(s.stmts.bucket.Bind(cqlclient.Values{"bucket": bucket}))
		return b, err
	}
	// Read the counter separately, because it comes with the rows only if one exists. Read it first, so that a
	// concurrent claim shows in the rows.
	if err := fetch(s.stmts.bucketFence.Bind(cqlclient.Values{"bucket": bucket})); err != nil {
		return b, err
	}
	err := cqlclient.InChunks(resources, func(chunk []string) error {
		return fetch(s.stmts.bucketRows.Bind(cqlclient.Values{"bucket": bucket, "resource": chunk}))
	})
	return b, err
}
