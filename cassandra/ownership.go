package cassandra

import (
	"context"
	"errors"
	"fmt"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/leasestore"
	"github.com/tenure-go/tenure/cassandra/internal/replication"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership/lease"
)

// New returns an [ownership.Ownership] stored in Cassandra. The session must come from [Open], [Connect] or [Configure].
// Keep it open until Close returns. For gocqlx, pass the Session field.
//
// Give New a session that carries no data, or one from [Open]. Otherwise renewals wait behind large writes, and can fail.
//
// New validates cfg against the keyspace and tables, and reports all errors together. It creates nothing; see
// [CreateSchema]. It does not read server settings or clocks; see [Check].
//
// Holder on the result is linearizable.
//
// Prefer [Open], which also connects and creates the missing tables. Use New for a session that you manage yourself, or in a
// process that must never change the schema.
func New(ctx context.Context, session *gocql.Session, cfg Config) (*lease.Ownership, error) {
	cfg = cfg.withDefaults()
	if err := joinContextError(ctx, cfg.validate(session)); err != nil {
		return nil, fmt.Errorf("cassandra.New: %w", err)
	}
	a := newLeaseAdmin(session, cfg)
	if err := a.readAndVerify(ctx, ownershipTables); err != nil {
		return nil, fmt.Errorf("cassandra.New: %w", err)
	}
	own, err := a.newOwnership(ctx)
	if err != nil {
		return nil, fmt.Errorf("cassandra.New: %w", err)
	}
	return own, nil
}

// newOwnership constructs the ownership. It can write, so the caller must have verified the cluster.
func (a *admin) newOwnership(ctx context.Context) (*lease.Ownership, error) {
	store := a.store()
	store.LacksReadRepair = a.lacksReadRepair
	prepare := func(ctx context.Context) error { return a.prepare(ctx, store) }
	var r Report
	checkName := func(ctx context.Context) error {
		a.checkSecondKeyspace(ctx, &r)
		return nil
	}
	if err := sysschema.Together(ctx, checkName, prepare); err != nil {
		return nil, err
	}
	for _, warning := range r.Findings {
		a.reportTrouble(warning)
	}
	entry, err := a.startEntry(ctx, "")
	if err != nil {
		return nil, err
	}
	own, err := lease.New(a.cfg.leaseConfig(listedStore{store, a, entry}))
	if err != nil {
		entry.Close(true)
	}
	return own, err
}

// prepare repairs a store's tables if the replication has changed. It fails only if ctx ends, because claims retry the repair.
func (a *admin) prepare(ctx context.Context, store *leasestore.Store) error {
	err := store.Prepare(ctx)
	if err == nil || ctx.Err() != nil {
		return withCause(context.Cause(ctx), err)
	}
	if cqlclient.CauseOf(err) != cqlclient.CauseDenied { // A router needs no permission to claim.
		a.reportTrouble(err)
	}
	return nil
}

// NewStore returns the [lease.Store] for building a custom [lease.Ownership]. It validates cfg and the session but, unlike
// [New], does not check the cluster, and ignores SessionFile.
//
// It waits up to one request timeout for the tables' read_repair. Unless that is known to be BLOCKING, Holder reads at the serial
// consistency.
func NewStore(session *gocql.Session, cfg Config) (lease.Store, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validateWriter(session); err != nil {
		return nil, fmt.Errorf("cassandra.NewStore: %w", err)
	}
	a := newLeaseAdmin(session, cfg)
	ctx, cancel := context.WithTimeout(context.Background(), a.Timeout)
	defer cancel()
	store, _ := a.inspectedStore(ctx) // After an error the store is slower, but correct.
	return store, nil
}

// inspectedStore returns a store that trusts quorum reads only if its tables have read repair. It returns a store even with an error.
func (a *admin) inspectedStore(ctx context.Context) (*leasestore.Store, error) {
	tables, err := a.ReadTables(ctx, a.cfg.Keyspace, cqlname.SessionTable, cqlname.OwnershipTable)
	store := a.store()
	store.LacksReadRepair = !tables[cqlname.SessionTable].RepairsReads() || !tables[cqlname.OwnershipTable].RepairsReads()
	return store, err
}

// validate reports all invalid fields together. It sends no request.
func (c Config) validate(session *gocql.Session) error {
	return errors.Join(c.validateWriter(session), c.validateLease())
}

func (c Config) validateLease() error {
	_, err := lease.New(c.leaseConfig(newAdmin(nil, c).store()))
	return errors.Unwrap(err)
}

func (c Config) leaseConfig(store lease.Store) lease.Config {
	return lease.Config{
		Store: store, Owner: c.Owner, Timing: c.Timing, Hooks: c.Hooks,
		PollEvery: c.PollEvery, AuditEvery: c.AuditEvery, TokenFloor: c.TokenFloor, LockDelay: c.LockDelay,
	}
}

func (a *admin) store() *leasestore.Store {
	return leasestore.New(a.guardConfig(), leasestore.Buckets(a.cfg.Buckets))
}

func (a *admin) guardConfig() replication.Config {
	return replication.Config{Reader: a.Reader, Keyspace: a.cfg.Keyspace, DataCenter: a.cfg.DataCenter, Warn: a.reportTrouble}
}
