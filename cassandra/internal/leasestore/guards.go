package leasestore

import (
	"context"
	"errors"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/replication"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
)

// recordIDs are the ids of the replication records in the session table. They are part of the stored format. No session has
// such an id, because those are random.
var recordIDs = map[string]cqlclient.UUID{cqlname.OwnershipTable: {15: 1}, cqlname.ShardTable: {15: 2}, cqlname.JobTable: {15: 3}}

// newGuard returns the guard of one of the store's tables. cfg needs no table and no record id.
func newGuard(cfg replication.Config, table string) *replication.Guard {
	cfg.Table = table
	cfg.SessionTable = cqlname.SessionTable
	cfg.RecordID = recordIDs[table]
	return replication.NewGuard(cfg)
}

// Unrepaired returns a change that has stopped the writes to any table, or else the one for which claims of locks would wait.
func Unrepaired(ctx context.Context, cfg replication.Config) (*replication.Change, error) {
	for _, table := range []string{cqlname.ShardTable, cqlname.JobTable} {
		change, err := newGuard(cfg, table).Unrepaired(ctx)
		if err != nil || change != nil && change.QuorumRemoved {
			return change, err
		}
	}
	return newGuard(cfg, cqlname.OwnershipTable).Unrepaired(ctx)
}

// Maintain repairs the tables that this store writes, if the replication has changed. Package lease calls it periodically.
func (s *Store) Maintain(ctx context.Context) error {
	err := s.grantGuard.Maintain(ctx)
	if s.jobGuard.Used() { // Other processes may lack the table, or the permission.
		err = errors.Join(err, s.jobGuard.Maintain(ctx))
	}
	return err
}

// Prepare does the work that the first claim would otherwise do within its request timeout.
func (s *Store) Prepare(ctx context.Context) error {
	return s.grantGuard.Admit(ctx, cqlclient.Route{}, true)
}
