package cassandra

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
)

// CreateSchema creates the missing ownership tables, and the keyspace if cfg.Replication or cfg.AllowSingleReplica is
// set. It stores Serial, DataCenter, Buckets and the format version, and fails if different values are already stored.
//
// If only the tables for [Shards] or for scheduled jobs are missing, and the role may not create them or a node is down, it calls
// OnTrouble and succeeds.
//
// CreateSchema is idempotent, and many processes may call it at once. Creating a table needs all nodes to be up.
//
// Prefer [Open], which creates the same tables. Use CreateSchema in a separate setup step, for example under a role with
// more permissions than the service.
func CreateSchema(ctx context.Context, session *gocql.Session, cfg Config) error {
	cfg = cfg.withDefaults()
	if err := joinContextError(ctx, cfg.validateWriter(session)); err != nil {
		return fmt.Errorf("cassandra.CreateSchema: %w", err)
	}
	a := newAdmin(session, cfg)
	s, err := a.readCluster(ctx, allTables...)
	if err == nil {
		err = a.create(ctx, s)
	}
	if err != nil {
		return fmt.Errorf("cassandra.CreateSchema: %w", err)
	}
	return nil
}

// Schema returns CQL that sets up a new keyspace like [CreateSchema], for review or for a migration tool. It suits every
// supported version. Unlike CreateSchema, the statements check nothing.
func Schema(cfg Config) ([]string, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validateLayout(); err != nil {
		return nil, fmt.Errorf("cassandra.Schema: %w", err)
	}
	var cql []string
	if len(cfg.Replication) > 0 {
		cql = append(cql, createKeyspace(cfg.Keyspace, cfg.Replication))
	}
	a, s := admin{cfg: cfg}, cfg.sharedSettings()
	definitions := tableDefinitions(sysschema.Version{})
	for _, table := range (clusterInfo{}).missing(allTables) {
		cql = append(cql, definitions[table].statements(cfg.Keyspace, table)[0])
	}
	for _, id := range []string{metaID, shardsMetaID} {
		cql = append(cql, fmt.Sprintf("INSERT INTO %s (id, format, buckets, serial, datacenter) VALUES (%s, %d, %d, %s, %s) IF NOT EXISTS",
			a.metaTable(), literal(id), s.format, s.buckets, literal(s.serial), literal(s.dataCenter)))
	}
	return cql, nil
}

// create creates what s lacks.
func (a *admin) create(ctx context.Context, s clusterInfo) error {
	keyspaceExists := s.keyspace.Found
	if !keyspaceExists {
		if err := a.checkKeyspaceCase(ctx, a.cfg.Keyspace); err != nil {
			return err
		}
		if len(a.cfg.Replication) == 0 && a.cfg.AllowSingleReplica {
			a.cfg.Replication = developmentReplication(s.nodes)
		}
		if len(a.cfg.Replication) == 0 {
			return ownership.Invalid("keyspace "+a.cfg.Keyspace, "missing", "must exist unless Replication is set", "create it, or set Replication, or, for development, AllowSingleReplica")
		}
		if err := a.checkReplication(s.nodes); err != nil {
			return err
		}
		s.keyspace = a.cfg.plannedKeyspace()
	}
	var r Report
	if a.checkKeyspace(&r, s); r.Err() != nil {
		return r.Err() // fail before creating anything
	}
	if !keyspaceExists {
		if err := a.createOwnKeyspace(ctx); err != nil {
			return err
		}
		if err := a.checkKeyspaceCase(ctx, a.cfg.Keyspace); err != nil {
			return fmt.Errorf("another process created the keyspace at the same time, so drop one of the two: %w", err)
		}
	}
	if !s.hasTables(cqlname.MetaTable) {
		if other := a.secondKeyspace(ctx); other != "" {
			return caseError("Keyspace", a.cfg.Keyspace, other)
		}
	}
	if err := a.ensureTables(ctx, s, ownershipTables, metaID); err != nil {
		return err
	}
	if err := retryNewTable(ctx, func(ctx context.Context) error { return a.readAndVerify(ctx, ownershipTables) }); err != nil {
		return err
	}
	return a.createOptional(ctx, s)
}

// createOptional creates the missing tables of shard sets and scheduled jobs. Ownership works without them, so neither a missing
// permission nor, in a keyspace that is in use, an outage is an error.
func (a *admin) createOptional(ctx context.Context, s clusterInfo) error {
	err := a.ensureTables(ctx, s, slices.Concat(shardTables, []string{cqlname.JobTable}), shardsMetaID)
	cause := cqlclient.CauseOf(err)
	if cause == cqlclient.CauseOutage && s.hasTables(ownershipTables...) && ctx.Err() == nil {
		a.reportTrouble(fmt.Errorf("shard sets and scheduled jobs may be unavailable: %w", err))
		return nil
	}
	if cause != cqlclient.CauseDenied {
		return err
	}
	unavailable := "shard sets, shared polling and scheduled jobs"
	if s.hasTables(shardTables...) {
		unavailable = "scheduled jobs"
	}
	a.reportTrouble(fmt.Errorf("%s are unavailable: %w", unavailable, err))
	return nil
}

// createAndVerify creates what is missing, and makes the checks of New. Unlike create, it does not rewrite an existing meta row,
// so a role with only an owner's grants can call it once the ownership tables exist.
func (a *admin) createAndVerify(ctx context.Context) error {
	s, err := a.readCluster(ctx, allTables...)
	if err != nil {
		return err
	}
	var settings, shardsRow *sharedSettings
	readSettings := func(ctx context.Context) (err error) {
		settings, err = a.readSetupRow(ctx, s, ownershipTables, metaID)
		return err
	}
	readShardsRow := func(ctx context.Context) (err error) {
		shardsRow, err = a.readSetupRow(ctx, s, allTables, shardsMetaID)
		return err
	}
	if err := sysschema.Together(ctx, readSettings, readShardsRow); err != nil {
		return err
	}
	if settings == nil {
		return a.create(ctx, s) // It verifies the result.
	}
	s.settings = settings
	if err := a.verify(ctx, s, ownershipTables); err != nil || shardsRow != nil {
		return err
	}
	return a.createOptional(ctx, s)
}

func (a *admin) reportTrouble(err error) {
	e := ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: a.cfg.Keyspace, Attempt: 1, Err: err}
	hookutil.Report(a.cfg.Hooks, e)
}

// readSetupRow returns the meta row that is written after the tables. It returns nil if the row or one of the tables is missing.
func (a *admin) readSetupRow(ctx context.Context, s clusterInfo, tables []string, id string) (*sharedSettings, error) {
	if !s.hasTables(tables...) {
		return nil, nil
	}
	var row sharedSettings
	err := retryNewTable(ctx, func(ctx context.Context) (err error) {
		row, err = a.readMeta(ctx, id)
		return err
	})
	switch {
	case errors.Is(err, errMetaEmpty):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return &row, nil
}

func createKeyspace(name string, replication map[string]int) string {
	var dcs []string
	for dc, n := range replication {
		dcs = append(dcs, fmt.Sprintf("%s: %d", literal(dc), n))
	}
	slices.Sort(dcs)
	return fmt.Sprintf("CREATE KEYSPACE IF NOT EXISTS %s WITH replication = {'class': 'NetworkTopologyStrategy', %s} AND durable_writes = true",
		cqlclient.Quote(name), strings.Join(dcs, ", "))
}

// createsKeyspace reports whether a missing keyspace may be created.
func (c Config) createsKeyspace() bool { return len(c.Replication) > 0 || c.AllowSingleReplica }

// developmentReplication puts three replicas into each data centre, or one if it has fewer than three nodes.
func developmentReplication(nodes []Node) map[string]int {
	sizes := map[string]int{}
	for _, n := range nodes {
		sizes[n.DataCenter]++
	}
	replication := map[string]int{}
	for dc, size := range sizes {
		replication[dc] = 1
		if size >= 3 {
			replication[dc] = 3
		}
	}
	return replication
}

// plannedKeyspace describes the keyspace that Replication asks for.
func (c Config) plannedKeyspace() sysschema.Keyspace {
	k := sysschema.Keyspace{Found: true, Durable: true, Replication: map[string]string{"class": "NetworkTopologyStrategy"}}
	for dc, n := range c.Replication {
		k.Replication[dc] = strconv.Itoa(n)
	}
	return k
}

// literal quotes a CQL string.
func literal(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }
