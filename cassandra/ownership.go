package cassandra

import (
	"context"
	"errors"
	"fmt"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/leasestore"
	"github.com/tenure-go/tenure/ownership/lease"
)

// New returns an [ownership.Ownership] stored in Cassandra. Open the session with [Connect] or [Configure], and
// keep it open until Close returns. For gocqlx, pass the Session field.
//
// New validates cfg against the keyspace and tables, and reports all errors together. It creates nothing; see
// [CreateSchema]. It does not read server settings or clocks; see [Check].
//
// Holder on the result is linearizable: it reads at the configured serial consistency.
func New(ctx context.Context, session *gocql.Session, cfg Config) (*lease.Ownership, error) {
	cfg = cfg.withDefaults()
	own, err := cfg.build(session)
	if err := joinContextError(ctx, err); err != nil {
		return nil, fmt.Errorf("cassandra.New: %w", err)
	}
	if err := newAdmin(session, cfg).verify(ctx); err != nil {
		return nil, fmt.Errorf("cassandra.New: %w", err)
	}
	return own, nil
}

// NewStore returns the [lease.Store] for building a custom [lease.Ownership]. It validates cfg but, unlike [New],
// does not check the cluster.
func NewStore(session *gocql.Session, cfg Config) (lease.Store, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validateStore(session); err != nil {
		return nil, fmt.Errorf("cassandra.NewStore: %w", err)
	}
	return cfg.store(session), nil
}

// build validates c and constructs the ownership. It sends no request and starts no goroutine.
func (c Config) build(session *gocql.Session) (*lease.Ownership, error) {
	own, err := lease.New(c.leaseConfig(session))
	return own, errors.Join(c.validateStore(session), errors.Unwrap(err))
}

func (c Config) leaseConfig(session *gocql.Session) lease.Config {
	return lease.Config{
		Store: c.store(session), Owner: c.Owner, Timing: c.Timing, Hooks: c.Hooks,
		PollEvery: c.PollEvery, AuditEvery: c.AuditEvery, TokenFloor: c.TokenFloor, LockDelay: c.LockDelay,
	}
}

func (c Config) store(session *gocql.Session) *leasestore.Store {
	return leasestore.New(cqlclient.New(session, c.Serial), c.Keyspace, leasestore.Buckets(c.Buckets))
}
