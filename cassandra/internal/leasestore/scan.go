package leasestore

import (
	"context"
	"time"

	"github.com/scylladb/gocqlx/v2/qb"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

func (s *Store) selectAll(table string, columns []string) cqlclient.Statement {
	return cqlclient.Build(qb.Select(cqlclient.Quote(s.keyspace) + "." + table).Columns(columns...)).Bind(nil)
}

// ScannedGrant is a grant with its bucket's counter.
type ScannedGrant struct {
	lease.Grant
	Fence ownership.Token
	Since time.Time // when it was claimed, by the coordinator's clock
}

// ScanGrants visits each grant with its bucket's counter, until visit returns an error.
func (s *Store) ScanGrants(ctx context.Context, timeout time.Duration, visit func(lease.Grant, ownership.Token) error) error {
	return s.ScanGrantPages(ctx, timeout, func(page []ScannedGrant) error {
		for _, g := range page {
			if err := visit(g.Grant, g.Fence); err != nil {
				return err
			}
		}
		return nil
	})
}

// ScanGrantPages visits the grants of each page of rows together, until visit returns an error. A page can have none.
func (s *Store) ScanGrantPages(ctx context.Context, timeout time.Duration, visit func([]ScannedGrant) error) error {
	var page []ScannedGrant
	rows := 0
	all := s.selectAll(s.grantTable, timedGrantColumns)
	for r, err := range cqlclient.Scan(ctx, s.client, timeout, (*timedGrantRow).destinations, all) {
		if err != nil {
			return storeError(err)
		}
		if g := grantOf(r.grantRow); r.resource != nil && !g.Free() {
			page = append(page, ScannedGrant{Grant: g, Fence: ownership.Token(cqlclient.OrZero(r.fence)), Since: r.since()})
		}
		rows++
		if rows%cqlclient.ScanPageSize != 0 {
			continue
		}
		if err := visit(page); err != nil {
			return err
		}
		page = nil
	}
	return visit(page)
}

// ScanSessions visits each live session, until visit returns an error.
func (s *Store) ScanSessions(ctx context.Context, timeout time.Duration, visit func(lease.Session) error) error {
	type row struct {
		sessionRow
		id cqlclient.UUID
	}
	destinations := func(r *row) map[string]any {
		to := r.destinations()
		to["id"] = &r.id
		return to
	}
	all := s.selectAll(cqlname.SessionTable, append([]string{"ttl(seq) AS seq_ttl"}, sessionMeta.Columns...))
	all.PartitionKey = "id"
	visited := map[cqlclient.UUID]bool{}
	for r, err := range cqlclient.Scan(ctx, s.client, timeout, destinations, all) {
		if err != nil {
			return storeError(err)
		}
		if session := sessionOf(lease.ID(r.id), []sessionRow{r.sessionRow}); session.Alive() && !visited[r.id] {
			visited[r.id] = true
			session.Permanent = r.permanent()
			if err := visit(session); err != nil {
				return err
			}
		}
	}
	return nil
}
