package cassandra

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/leasestore"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/sharding/leased"
	"github.com/tenure-go/tenure/ownership/shard"
)

// Shards returns a backend for shard sets in cfg.Keyspace. It checks the cluster as [New] does, and also needs
// tenure_shards and tenure_hints. [CreateSchema] adds them to an existing keyspace while its owners keep running.
//
// Give Shards a session that carries no data, or one from [Open]. Otherwise renewals wait behind large writes, and can fail.
//
// Keep the session open until every member and router is closed. A process that only routes needs no cfg.Owner. With an
// Owner, the session must come from [Open], [Connect] or [Configure].
func Shards(ctx context.Context, session *gocql.Session, cfg Config) (shard.Backend, error) {
	cfg = cfg.withDefaults()
	a := newLeaseAdmin(session, cfg)
	store := leasestore.NewForShards(a.guardConfig())
	backend, err := leased.New(shardStore{store, a}, cfg.leaseConfig(store))
	validate := cfg.validateWriter
	if cfg.Owner == "" { // A router only reads.
		validate = cfg.validateStore
	}
	if err = joinContextError(ctx, errors.Join(validate(session), errors.Unwrap(err))); err == nil {
		err = a.verifyShardTables(ctx)
		store.LacksReadRepair = a.lacksReadRepair
	}
	if err == nil && cfg.Owner != "" {
		err = a.prepare(ctx, store)
	}
	if err != nil {
		return nil, fmt.Errorf("cassandra.Shards: %w", err)
	}
	return backend, nil
}

// verifyShardTables also fails for a grant table that could still be replaced, which would lose its grants. The meta row shows
// that the nodes have agreed on the table. A router gets no grants, so it need not wait.
func (a *admin) verifyShardTables(ctx context.Context) error {
	if err := a.readAndVerify(ctx, slices.Concat(ownershipTables, shardTables)); err != nil {
		return err
	}
	if a.cfg.Owner == "" || a.hasMeta(ctx, shardsMetaID) {
		return nil
	}
	return a.awaitCreated(ctx, binder.TableName{Keyspace: a.cfg.Keyspace, Name: cqlname.ShardTable})
}
