// Package leasestore stores sessions and grants in Cassandra for package lease.
//
// This comment describes the protocol as Cassandra sees it. Package lease decides when each step is taken.
//
// # Tables
//
//	CREATE TABLE tenure_session (id uuid PRIMARY KEY, owner text, seq bigint, ttl int, dead boolean, revoked uuid)
//	CREATE TABLE tenure_ownership (bucket text, resource text,
//	  fence bigint STATIC,                                  -- highest token of the bucket; never expires
//	  held bigint, session uuid, attempt uuid, owner text,  -- held is the grant's token
//	  PRIMARY KEY (bucket, resource))
//	CREATE TABLE tenure_hints (scope text, name text, value text, PRIMARY KEY (scope, name))
//	CREATE TABLE tenure_jobs (name text PRIMARY KEY, revision bigint, state text)
//
// tenure_shards has the columns of tenure_ownership. Hints get plain writes. Every other write is a lightweight
// transaction.
//
// # Open and renew
//
// A process inserts its session with IF NOT EXISTS and a TTL. It never inserts one id twice.
//
// A renewal rewrites all cells, with the condition seq = n AND dead = null AND revoked = null. The next seq includes 16
// random bits. So if a virtual machine is cloned, the clone that renews second loses the session.
//
// # Claim
//
// A claim is one conditional batch. It sets fence = T IF fence = F, and writes up to 250 rows. Each row has a condition
// too: IF NOT EXISTS, or that its attempt id is still the one that was read. The grants have the deadline of the session.
//
// The token T is the greater of F and the time in Unix microseconds, plus one; see [Store.TokenTime].
//
// # Takeover
//
// Each server judges expiry by its own clock, and an earlier renewal may still be applied. So the claimant first writes a
// death certificate into the expired session: seq = -1, dead = true IF seq = null. The -1 makes that renewal fail.
//
// A certificate lasts 400 days. Its remaining TTL tells any process how much of LockDelay has passed.
//
// # Release
//
// A release is conditional on the attempt id. It writes a free marker instead of deleting the row. That avoids tombstones,
// and keeps the counter in a copy: cqlsh cannot import a partition that has only a static cell. A stored bucket can still lack
// the row of its released resource. Close deletes the session only after all work has ended.
//
// # Questions
//
// Holder, Watch and a claimant read grants and sessions at quorum; see contention.go of package lease. Holder and Watch read a
// session again at the serial consistency if it has expired without a certificate; see expiry.go.
//
// # Unknown outcome
//
// The process reads the state back at the serial consistency. A renewal was applied if seq is the requested one. Its
// deadline then counts from the first time that it was sent.
//
// The rules for a claim are in claim_resolve.go of package lease. If the caller has cancelled the claim, its bucket stays
// locked until a background goroutine has released or invalidated it.
//
// # Revocation
//
// A renewal never reads grants. So an operator writes into the revoked cell of the owner's session, which makes the next
// renewal fail. The value is a hash of the attempt id and the resource, so a late revocation cannot end a newer grant.
//
// A forced revocation is a death certificate that makes claimants wait for a full TTL plus the clock skew. With that
// wait, nobody needs to know when the last renewal was. Meanwhile Holder reports the owner as revoked.
//
// # Audit
//
// An owner reads each of its rows again within a minute. If a row was edited by hand, truncated or restored, the tenure ends.
//
// # Copies
//
// cqlsh's COPY and dsbulk drop TTLs. A session without one is ended as by a forced revocation; see permanent.go of package lease.
// A hint without one counts as expired.
package leasestore

import (
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/replication"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// Store implements [lease.Store]. Every change is one lightweight transaction, sent once.
type Store struct {
	// LacksReadRepair says that read_repair is not BLOCKING on the table of sessions or grants. Set it before the store is used.
	LacksReadRepair bool

	client     *cqlclient.Client
	keyspace   string
	grantTable string
	buckets    Buckets
	stmts      statements
	hints      hintStatements
	jobs       jobStatements
	grantGuard *replication.Guard
	jobGuard   *replication.Guard
	probe      cqlclient.Statement // reads a session that never exists
	renewals   cqlclient.Repeats
	// smallBuckets makes a read fetch the whole bucket.
	smallBuckets bool
}

var _ lease.Store = (*Store)(nil)

// Granularity is how early a TTL can expire, because the server truncates the write time to seconds.
const Granularity = time.Second

// maxBatch bounds the rows in one claim. Larger batches are no faster.
const maxBatch = 250

// certificateTTL is the lifetime of a death certificate in seconds. The remaining TTL gives its age, which tells even a
// yearly job that LockDelay has passed. Stored certificates can also have oldCertificateTTL.
const (
	oldCertificateTTL = 24 * 60 * 60
	certificateTTL    = 400 * oldCertificateTTL
)

// New returns a store on the tables of a keyspace. It sends no request.
func New(cfg replication.Config, buckets Buckets) *Store {
	keyspace := cfg.Keyspace
	s := &Store{
		grantGuard: newGuard(cfg, cqlname.OwnershipTable), jobGuard: newGuard(cfg, cqlname.JobTable),
		client: cfg.Reader.Client, keyspace: keyspace, buckets: buckets, stmts: newStatements(keyspace, cqlname.OwnershipTable), hints: newHintStatements(keyspace),
		smallBuckets: buckets.perResource(), grantTable: cqlname.OwnershipTable, jobs: newJobStatements(keyspace),
	}
	s.probe = s.stmts.session.Bind(cqlclient.Values{"id": cqlclient.UUID{}})
	return s
}

// NewForShards returns a store whose grants are in tenure_shards. Each set applies its own bucket rule.
func NewForShards(cfg replication.Config) *Store {
	s := New(cfg, 0)
	s.stmts = newStatements(cfg.Keyspace, cqlname.ShardTable)
	s.grantGuard = newGuard(cfg, cqlname.ShardTable)
	s.grantTable = cqlname.ShardTable
	return s
}

// Limits implements [lease.Store].
func (s *Store) Limits() lease.Limits {
	return lease.Limits{Granularity: Granularity, WholeTTL: time.Second, MaxBatch: maxBatch, KeepsRows: true}
}

// HasMonotonicReads tells package lease that Peek and PeekSession are enough to answer a question. They read at quorum, and blocking
// read repair makes a quorum store whatever they return.
func (s *Store) HasMonotonicReads() bool { return !s.LacksReadRepair }

// Bucket implements [lease.Store].
func (s *Store) Bucket(resource string) string { return s.buckets.of(resource) }

// result converts a CAS response to applied, not applied or unknown.
func result[T any](applied bool, err error, current func() T) lease.Result[T] {
	switch {
	case err != nil && cqlclient.OutcomeOf(err) == ownership.NotApplied:
		return lease.NotSent[T](storeError(err))
	case err != nil:
		return lease.Unknown[T](storeError(err))
	case applied:
		return lease.Applied[T]()
	}
	return lease.Refused(current())
}

func storeError(err error) error { return markClosed(cqlclient.Explain(err)) }

// markClosed marks a closed session as [ownership.ErrInvalid], because package lease retries every other error.
func markClosed(err error) error {
	if cqlclient.CauseOf(err) == cqlclient.CauseClosed {
		return &cqlclient.InvalidError{Err: err}
	}
	return err
}
