package leasestore

import (
	"context"
	"fmt"
	"time"

	"github.com/scylladb/gocqlx/v2/qb"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/ownership"
)

var _ jobstore.Store = (*Store)(nil)

type jobStatements struct{ load, save, clock cqlclient.Template }

func newJobStatements(keyspace string) jobStatements {
	table := cqlclient.Quote(keyspace) + "." + cqlname.JobTable
	returnState := qb.NeLit("state", "''") // It is always true; see returnTTL.
	return jobStatements{
		load:  cqlclient.Build(qb.Select(table).Columns("revision", "state").Where(qb.Eq("name"))),
		save:  cqlclient.Build(qb.Update(table).TTL(0).Set("revision", "state").Where(qb.Eq("name")).If(qb.EqNamed("revision", "expected"), returnState)),
		clock: cqlclient.Build(qb.Select("system.local").Columns("toUnixTimestamp(now()) AS millis")),
	}
}

type jobRow struct {
	name, state      *string
	revision, millis *int64
}

func (r *jobRow) destinations() map[string]any {
	return map[string]any{"name": &r.name, "state": &r.state, "revision": &r.revision, "millis": &r.millis}
}

func (r jobRow) entry() jobstore.Entry {
	return jobstore.Entry{Revision: cqlclient.OrZero(r.revision), Value: cqlclient.OrZero(r.state)}
}

func firstEntry(rows []jobRow) jobstore.Entry {
	if len(rows) == 0 {
		return jobstore.Entry{}
	}
	return rows[0].entry()
}

// LoadJob implements [jobstore.Store]. It reads at quorum, because a serial read would contend with the owner's writes.
func (s *Store) LoadJob(ctx context.Context, name string) (jobstore.Entry, error) {
	stmt := s.jobs.load.Bind(cqlclient.Values{"name": name})
	res, err := cqlclient.Read(ctx, s.client, s.bucketRoute(name), s.client.Quorum, (*jobRow).destinations, stmt)
	return firstEntry(res.Rows), s.jobError(err)
}

// SaveJob implements [jobstore.Store].
func (s *Store) SaveJob(ctx context.Context, name string, next jobstore.Entry) (jobstore.Entry, error) {
	values := cqlclient.Values{"name": name, "revision": next.Revision, "state": next.Value, "expected": nil}
	if next.Revision > 1 {
		values["expected"] = next.Revision - 1
	}
	if err := s.jobGuard.Admit(ctx, s.bucketRoute(name), next.Revision == 1); err != nil {
		return jobstore.Entry{}, markClosed(err)
	}
	ctx, cancel := ctxutil.NextRequest(ctx)
	defer cancel()
	res, err := cqlclient.CAS(ctx, s.client, s.bucketRoute(name), (*jobRow).destinations, s.jobs.save.Bind(values))
	switch {
	case err != nil:
		return jobstore.Entry{}, s.jobError(err)
	case res.Applied:
		return next, nil
	}
	return firstEntry(res.Rows), nil
}

// ServerTime implements [jobstore.Store]. It asks the coordinator of the job's row.
func (s *Store) ServerTime(ctx context.Context, name string) (time.Time, error) {
	route := s.bucketRoute(name)
	route.Local = true
	res, err := cqlclient.Read(ctx, s.client, route, cqlclient.One, (*jobRow).destinations, s.jobs.clock.Bind(nil))
	if err != nil || len(res.Rows) == 0 {
		return time.Time{}, storeError(err)
	}
	return time.UnixMilli(cqlclient.OrZero(res.Rows[0].millis)), nil
}

// ScanJobs returns the entries by name. A keyspace without the table has none.
func (s *Store) ScanJobs(ctx context.Context, timeout time.Duration) (map[string]jobstore.Entry, error) {
	entries := map[string]jobstore.Entry{}
	all := s.selectAll(cqlname.JobTable, []string{"name", "revision", "state"})
	all.PartitionKey = "name"
	for r, err := range cqlclient.Scan(ctx, s.client, timeout, (*jobRow).destinations, all) {
		if cqlclient.CauseOf(err) == cqlclient.CauseMissingTable {
			return nil, nil
		}
		if err != nil {
			return nil, storeError(err)
		}
		entries[cqlclient.OrZero(r.name)] = r.entry()
	}
	return entries, nil
}

func (s *Store) jobError(err error) error {
	if cqlclient.CauseOf(err) == cqlclient.CauseMissingTable {
		return fmt.Errorf("%w: %w", jobstore.ErrNoTable, ownership.Invalid("table "+s.keyspace+"."+cqlname.JobTable, "missing", "must exist", "run CreateSchema"))
	}
	return storeError(err)
}
