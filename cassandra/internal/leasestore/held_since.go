package leasestore

import (
	"context"
	"time"

	"github.com/scylladb/gocqlx/v2/qb"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/ownership"
)

// timedGrantColumns has the write time of a grant's token, which only its claim writes.
var timedGrantColumns = append([]string{"writetime(held) AS held_at"}, ownershipMeta.Columns...)

type timedGrantRow struct {
	grantRow
	heldAt *int64
}

func (r *timedGrantRow) destinations() map[string]any {
	to := r.grantRow.destinations()
	to["held_at"] = &r.heldAt
	return to
}

func (r timedGrantRow) since() time.Time {
	if r.heldAt == nil {
		return time.Time{}
	}
	return time.UnixMicro(*r.heldAt)
}

// HeldSince returns when a holder claimed its resource, by the coordinator's clock. It returns zero if the grant is gone.
func (s *Store) HeldSince(ctx context.Context, h ownership.Holder) (time.Time, error) {
	bucket := s.Bucket(h.Resource)
	table := cqlclient.Quote(s.keyspace) + "." + s.grantTable
	read := cqlclient.Build(qb.Select(table).Columns(timedGrantColumns...).Where(qb.Eq("bucket"), qb.Eq("resource")))
	stmt := read.Bind(cqlclient.Values{"bucket": bucket, "resource": h.Resource})
	answer, err := cqlclient.Read(ctx, s.client, s.bucketRoute(bucket), s.client.Quorum, (*timedGrantRow).destinations, stmt)
	if err != nil || len(answer.Rows) == 0 || grantOf(answer.Rows[0].grantRow).Token != h.Token {
		return time.Time{}, storeError(err)
	}
	return answer.Rows[0].since(), nil
}
