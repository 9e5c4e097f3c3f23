package cassandra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// Client is an [ownership.Ownership] together with its session. Its fences and journals take their settings from the
// [Config] that was passed to [Open]. It is safe for concurrent use.
type Client struct {
	*lease.Ownership
	sessions    sessions
	cfg         Config
	keyspace    string // the session's default; may be empty
	closeCalled atomic.Bool
}

// Open does the work of [Connect], [CreateSchema] and [New], and returns a Client that the caller must close.
//
// It changes the schema only if a table is missing, and then needs all nodes to be up. Otherwise it needs a quorum and
// the permissions of New. Many processes may call it at once.
//
// Open makes a second session, with one connection to each node, for renewals and claims. Those requests then never wait behind
// the data on [Client.Session]. [Shards], [New] and [NewStore] use the second session too if you pass them Client.Session.
//
// A host policy in cluster serves one session, so make a new one before calling Open again, unless no node was reached.
func Open(ctx context.Context, cluster *gocql.ClusterConfig, cfg Config) (*Client, error) {
	c, err := open(ctx, cluster, cfg.withDefaults())
	if err != nil {
		return nil, fmt.Errorf("cassandra.Open: %w", err)
	}
	return c, nil
}

func open(ctx context.Context, cluster *gocql.ClusterConfig, cfg Config) (*Client, error) {
	if err := joinContextError(ctx, errors.Join(cfg.validateLayout(), cfg.validateLease())); err != nil {
		return nil, err
	}
	if cluster == nil {
		return nil, Configure(nil, cfg)
	}
	var s sessions
	var own *lease.Ownership
	err := s.connectAndCreate(ctx, *cluster, cfg)
	if err == nil {
		own, err = s.verified.newOwnership(ctx)
	}
	if err != nil {
		s.close(ctx)
		return nil, err
	}
	return &Client{Ownership: own, sessions: s, cfg: cfg, keyspace: cluster.Keyspace}, nil
}

// Session returns the session, for the application's own queries and for the functions of this package that take one.
// Close closes it.
func (c *Client) Session() *gocql.Session { return c.sessions.data }

// ChangeSchema executes DDL statements in order, and after each waits up to 10 s for all nodes to agree on the schema. Unlike with a
// plain query, every process may execute the same CREATE TABLE IF NOT EXISTS at its start. Name each table with its keyspace.
// ALTER TABLE ... ADD IF NOT EXISTS also works on Cassandra 4.0.
//
// CREATE TABLE is not sent while a node is down. If the table exists, the statement waits or fails as [NewFence] does for a
// new table. Do not use the table after an error.
//
// While a node is down, any other change is applied, but fails after 30 s, unless a shorter
// ClusterConfig.MaxWaitSchemaAgreement gives up that wait. If an outcome is unknown, the error matches [ownership.ErrUnknown].
// For CREATE TABLE IF NOT EXISTS, ChangeSchema first tries for 30 s to find it out.
func (c *Client) ChangeSchema(ctx context.Context, statements ...string) error {
	if ctx == nil {
		return fmt.Errorf("changing the schema: %w", ctxutil.ErrNil)
	}
	a := newAdmin(c.sessions.data, c.cfg)
	for _, cql := range statements {
		if err := a.changeSchema(ctx, cql, c.keyspace); err != nil {
			return err
		}
	}
	return nil
}

// Fence calls [NewFence] with the settings of [Config.FenceConfig]. It does not add the columns of [AddColumns], because
// they can break the table's readers.
func (c *Client) Fence(ctx context.Context, table string) (*Fence, error) {
	return c.FenceWith(ctx, FenceConfig{Table: table})
}

// FenceWith is [Client.Fence] with further settings, such as Retention for operation ids. The fields that [Config.FenceConfig]
// sets have its values unless cfg sets them.
func (c *Client) FenceWith(ctx context.Context, cfg FenceConfig) (*Fence, error) {
	base := c.cfg.FenceConfig(cfg.Table)
	if cfg.Keyspace == "" {
		cfg.Keyspace, cfg.Table = base.Keyspace, base.Table
	}
	c.cfg.inherit(&cfg.Serial, &cfg.DataCenter, &cfg.RequestTimeout, &cfg.Hooks, &cfg.AllowSingleReplica)
	return NewFence(ctx, c.sessions.data, cfg)
}

// Journal creates tenure_journal if it is missing, and calls [NewJournal] with the settings of [Config.JournalConfig].
func (c *Client) Journal(ctx context.Context, tables ...string) (*Journal, error) {
	return c.JournalWith(ctx, JournalConfig{Tables: tables})
}

// JournalWith is [Client.Journal] with further settings, such as Retention for operation ids. The fields that
// [Config.JournalConfig] sets have its values unless cfg sets them.
func (c *Client) JournalWith(ctx context.Context, cfg JournalConfig) (*Journal, error) {
	cfg.Keyspace = cmp.Or(cfg.Keyspace, c.cfg.Keyspace)
	c.cfg.inherit(&cfg.Serial, &cfg.DataCenter, &cfg.RequestTimeout, &cfg.Hooks, &cfg.AllowSingleReplica)
	return newJournal(ctx, c.sessions.data, cfg, c.createJournalTable, nil)
}

// inherit fills those of the fields that fences and journals share with c that are unset.
func (c Config) inherit(serial *gocql.SerialConsistency, dataCenter *string, timeout *time.Duration, hooks *ownership.Hooks, singleReplica *bool) {
	if *serial == 0 || *serial == c.Serial {
		*serial = c.Serial
		*dataCenter = cmp.Or(*dataCenter, c.DataCenter)
	}
	if *hooks == nil {
		*hooks = c.Hooks
	}
	*timeout = cmp.Or(*timeout, c.Timing.RequestTimeout)
	*singleReplica = *singleReplica || c.AllowSingleReplica
}

func (c *Client) createJournalTable(ctx context.Context, keyspace string) error {
	a := newAdmin(c.sessions.data, c.cfg)
	a.cfg.Keyspace = keyspace
	return a.changeSchema(ctx, CreateJournalTable(keyspace), "")
}

// Close closes the ownership, which waits for its work to end, and then both sessions. In between, it lets the journals on
// [Client.Session] finish their interrupted writes, until Timing.Drain has passed since the call or ctx ends.
//
// The driver can take minutes to close a session after a network failure. Close waits for that until ctx ends, and at most a second.
// The driver then continues in the background.
func (c *Client) Close(ctx context.Context) error {
	if c == nil || c.sessions.data == nil {
		return nil // Open failed.
	}
	// A second call can return while the first is still releasing grants, so only the first closes the sessions.
	if ctx != nil && !c.closeCalled.Swap(true) {
		defer c.sessions.close(ctx)
		drain, cancel := context.WithTimeout(ctx, c.cfg.Timing.Drain)
		defer cancel()
		defer cqlclient.New(c.sessions.data, c.cfg.Serial).Policy().Background.Close(drain)
	}
	return c.Ownership.Close(ctx)
}
