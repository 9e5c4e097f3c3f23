package leasestore

import (
	"context"
	"fmt"

	"github.com/scylladb/gocqlx/v2/qb"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
)

var _ hint.Store = (*Store)(nil)

// hintStatements are the store's only unconditional statements. The hints table has no lightweight transactions.
type hintStatements struct{ put, list cqlclient.Template }

func newHintStatements(keyspace string) hintStatements {
	table := cqlclient.Quote(keyspace) + "." + cqlname.HintTable
	return hintStatements{
		put:  cqlclient.Build(qb.Update(table).TTLNamed(cqlclient.TTLParam).Set("value").Where(qb.Eq("scope"), qb.Eq("name"))),
		list: cqlclient.Build(qb.Select(table).Columns("name", "value", "ttl(value) AS value_ttl").Where(qb.Eq("scope"))),
	}
}

type hintRow struct {
	name, value *string
	ttl         *int
}

func (r *hintRow) destinations() map[string]any {
	return map[string]any{"name": &r.name, "value": &r.value, "value_ttl": &r.ttl}
}

// PutHint implements [hint.Store].
func (s *Store) PutHint(ctx context.Context, h hint.Hint) error {
	ttl, err := wholeSeconds(h.TTL)
	if err != nil {
		return err
	}
	put := s.hints.put.Bind(cqlclient.Values{"scope": h.Scope, "name": h.Key, "value": h.Value, cqlclient.TTLParam: ttl})
	put.Timestamp = h.Version
	_, err = s.sendHint(ctx, h.Scope, put)
	return err
}

// Hints implements [hint.Store].
func (s *Store) Hints(ctx context.Context, scope string) (map[string]string, error) {
	rows, err := s.sendHint(ctx, scope, s.hints.list.Bind(cqlclient.Values{"scope": scope}))
	values := make(map[string]string, len(rows))
	for _, r := range rows {
		if r.ttl != nil { // Only a copy has no TTL, and it would never expire.
			values[cqlclient.OrZero(r.name)] = cqlclient.OrZero(r.value)
		}
	}
	return values, err
}

func (s *Store) sendHint(ctx context.Context, scope string, stmt cqlclient.Statement) ([]hintRow, error) {
	res, err := cqlclient.Read(ctx, s.client, s.bucketRoute(scope), s.client.Quorum, (*hintRow).destinations, stmt)
	if cqlclient.CauseOf(err) == cqlclient.CauseMissingTable {
		return nil, fmt.Errorf("%w: %w", hint.ErrNoTable, storeError(err))
	}
	if cqlclient.CauseOf(err) == cqlclient.CauseTombstones {
		return nil, fmt.Errorf("%s has too many tombstones: %w; set its gc_grace_seconds to 0, as a superuser if a guardrail forbids that", cqlname.HintTable, err)
	}
	return res.Rows, storeError(err)
}
