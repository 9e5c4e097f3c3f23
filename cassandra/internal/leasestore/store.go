// Package leasestore stores sessions and grants in Cassandra for package lease.
package leasestore

import (
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/replication"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// Store implements [lease.Store]. Every change is one lightweight transaction, sent once.
type Store struct {
	client     *cqlclient.Client
	keyspace   string
	grantTable string
	buckets    Buckets
	stmts      statements
	hints      hintStatements
	jobs       jobStatements
	grantGuard *replication.Guard
	jobGuard   *replication.Guard
	// keepsRows makes a release leave a free marker. smallBuckets makes a read fetch the whole bucket.
	keepsRows, smallBuckets bool
}

var _ lease.Store = (*Store)(nil)

// Granularity is how early a TTL can expire, because the server truncates the write time to seconds.
const Granularity = time.Second

// maxBatch bounds the rows in one claim. Larger batches are no faster.
const maxBatch = 250

// certificateTTL is the lifetime of a death certificate in seconds. The remaining TTL gives its age, which tells even a
// yearly job that LockDelay has passed. Older releases write oldCertificateTTL.
const (
	oldCertificateTTL = 24 * 60 * 60
	certificateTTL    = 400 * oldCertificateTTL
)

// New returns a store on the tables of a keyspace. It sends no request.
func New(cfg replication.Config, buckets Buckets) *Store {
	keyspace := cfg.Keyspace
	return &Store{
		grantGuard: NewGuard(cfg, OwnershipTable), jobGuard: NewGuard(cfg, JobTable),
		client: cfg.Reader.Client, keyspace: keyspace, buckets: buckets, stmts: newStatements(keyspace, OwnershipTable), hints: newHintStatements(keyspace),
		keepsRows: !buckets.perResource(), smallBuckets: buckets.perResource(), grantTable: OwnershipTable, jobs: newJobStatements(keyspace),
	}
}

// NewForShards returns a store whose grants are in ShardTable. Each set applies its own bucket rule.
func NewForShards(cfg replication.Config) *Store {
	s := New(cfg, 0)
	s.stmts, s.keepsRows = newStatements(cfg.Keyspace, ShardTable), true
	s.grantGuard = NewGuard(cfg, ShardTable)
	s.grantTable = ShardTable
	return s
}

// Limits implements [lease.Store].
func (s *Store) Limits() lease.Limits {
	return lease.Limits{Granularity: Granularity, WholeTTL: time.Second, MaxBatch: maxBatch, KeepsRows: s.keepsRows}
}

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
