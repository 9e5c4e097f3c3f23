package cassandra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gocql/gocql"
	"github.com/scylladb/gocqlx/v2/qb"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
)

// The table tenure_meta stores what all processes must agree on: the format version, the bucket rule, the serial
// consistency and the deciding data centre. Open and New refuse a process that disagrees with it, and a running
// process checks it again every AuditEvery.
//
// A meta row is written only after all nodes agree on the new tables, because a table that two nodes have created at once
// is replaced when they meet. See schema_change.go.

// formatVersion is the version of the ownership tables that this package reads and writes. [New] rejects any other.
const formatVersion = 1

// The meta table's rows. Each is written after all nodes have its tables.
const (
	metaID       = "tenure" // for OwnershipTable; its settings are the ones that count
	shardsMetaID = "shards" // for ShardTable
)

// sharedSettings are the stored settings that all processes must agree on.
type sharedSettings struct {
	format     int
	buckets    int
	serial     string
	dataCenter string
}

type metaRow struct {
	format, buckets    *int
	serial, datacenter *string
}

func (r *metaRow) destinations() map[string]any {
	return map[string]any{"format": &r.format, "buckets": &r.buckets, "serial": &r.serial, "datacenter": &r.datacenter}
}

func (c Config) sharedSettings() sharedSettings {
	return sharedSettings{format: formatVersion, buckets: int(c.Buckets), serial: c.Serial.String(), dataCenter: c.DataCenter}
}

// compare returns an error for each setting in which c differs.
func (a sharedSettings) compare(c Config) error {
	if err := a.checkFormat(); err != nil {
		return err
	}
	var errs []error
	differs := func(field string, ours, stored any, consequence string) {
		errs = append(errs, ownership.Invalid(field, ours, fmt.Sprintf("must be %v, which the tables in keyspace %s were created with", stored, c.Keyspace),
			"use the same value in every process, because "+consequence))
	}
	if want := int(c.Buckets); want != a.buckets {
		differs("Buckets", c.Buckets, Buckets(a.buckets), "another value would give each resource a second owner")
	}
	if want := c.Serial.String(); want != a.serial {
		differs("Serial", want, a.serial, "mixing the levels breaks mutual exclusion")
	}
	if c.DataCenter != a.dataCenter {
		differs("DataCenter", fmt.Sprintf("%q", c.DataCenter), fmt.Sprintf("%q", a.dataCenter), "two data centres could grant the same resource")
	}
	return errors.Join(errs...)
}

func (a *admin) metaTable() string { return cqlclient.Quote(a.cfg.Keyspace) + "." + cqlname.MetaTable }

func (a *admin) metaRoute(id string) cqlclient.Route {
	return cqlclient.Route{Keyspace: a.cfg.Keyspace, Key: []byte(id)}
}

var errMetaEmpty = errors.New("the meta table is empty: CreateSchema has not finished; call it again")

// minMetaTimeout lets a read succeed while one replica is frozen. On a table that it has not read yet, a coordinator waits for half of
// read_request_timeout, by default 2.5 s, before it asks another replica.
const minMetaTimeout = 4 * time.Second

// readMeta reads the stored settings. If a quorum has none, it tries a wider one, because the row may not have reached this data
// centre yet, and then all replicas, because the replication may have been raised.
func (a *admin) readMeta(ctx context.Context, id string) (sharedSettings, error) {
	s := cqlclient.Build(qb.Select(a.metaTable()).Columns("format", "buckets", "serial", "datacenter").Where(qb.Eq("id"))).Bind(cqlclient.Values{"id": id})
	reader := a.Reader
	reader.Timeout = max(reader.Timeout, minMetaTimeout)
	res, err := sysschema.Read(ctx, reader, a.metaRoute(id), a.Quorum, (*metaRow).destinations, s)
	if err == nil && len(res.Rows) == 0 && a.Quorum != a.Global().Quorum {
		res, err = sysschema.Read(ctx, reader, a.metaRoute(id), a.Global().Quorum, (*metaRow).destinations, s)
	}
	if err == nil && len(res.Rows) == 0 && a.Paced(ctx, a.Timeout, 0, a.repairMeta) == nil {
		res, err = sysschema.Read(ctx, reader, a.metaRoute(id), a.Quorum, (*metaRow).destinations, s)
	}
	switch {
	case err != nil:
		return sharedSettings{}, err
	case len(res.Rows) == 0:
		return sharedSettings{}, errMetaEmpty
	}
	r := res.Rows[0]
	return sharedSettings{format: cqlclient.OrZero(r.format), buckets: cqlclient.OrZero(r.buckets), serial: cqlclient.OrZero(r.serial), dataCenter: cqlclient.OrZero(r.datacenter)}, nil
}

// readSettings is readMeta for a caller that has not looked the keyspace up.
func (a *admin) readSettings(ctx context.Context) (sharedSettings, error) {
	stored, err := a.readMeta(ctx, metaID)
	if cqlclient.CauseOf(err) == cqlclient.CauseMissingTable {
		err = cmp.Or(a.checkKeyspaceCase(ctx, a.cfg.Keyspace), err)
	}
	return stored, err
}

// repairMeta reads the meta table from all its replicas, which copies the rows to those that lack them.
func (a *admin) repairMeta(ctx context.Context) error {
	_, err := a.ReadFromAllReplicas(ctx, cqlclient.Statement{CQL: "SELECT * FROM " + a.metaTable()}, nil)
	return err
}

// storeMeta writes the settings unless they exist. It always uses SERIAL, so that two processes that disagree on
// Serial cannot both succeed.
func (a *admin) storeMeta(ctx context.Context, id string) error {
	want := a.cfg.sharedSettings()
	s := cqlclient.Build(qb.Insert(a.metaTable()).TTL(0).
		Columns("id", "format", "buckets", "serial", "datacenter").Unique()).
		Bind(cqlclient.Values{"id": id, "format": want.format, "buckets": want.buckets, "serial": want.serial, "datacenter": want.dataCenter})
	err := cqlclient.InsertOnce(ctx, a.Global(), a.metaRoute(id), s, func(ctx context.Context) bool {
		_, err := a.readMeta(ctx, id)
		return err == nil
	})
	if err != nil {
		return fmt.Errorf("writing %s.%s: %w", a.cfg.Keyspace, cqlname.MetaTable, cqlclient.Explain(err))
	}
	return nil
}

// storedConfig returns cfg with the Buckets, Serial and DataCenter that are stored in cfg.Keyspace, for tools that work
// on any keyspace. If DataCenter changes, open a new session with the result.
func storedConfig(ctx context.Context, session *gocql.Session, cfg Config) (Config, error) {
	a := newAdmin(session, cfg.withDefaults())
	if err := joinContextError(ctx, a.cfg.validateStore(session)); err != nil {
		return cfg, err
	}
	stored, err := a.readSettings(ctx)
	if err = cmp.Or(err, stored.checkFormat()); err != nil {
		return cfg, fmt.Errorf("reading the settings of keyspace %s: %w", cfg.Keyspace, err)
	}
	cfg.Buckets, cfg.DataCenter = Buckets(stored.buckets), stored.dataCenter
	err = cfg.Serial.UnmarshalText([]byte(stored.serial))
	return cfg, err
}

func (a sharedSettings) checkFormat() error {
	switch {
	case a.format > formatVersion:
		return ownership.Invalid("format of the tables", a.format, fmt.Sprintf("must be %d, the newest that this build supports", formatVersion), "update this process")
	case a.format < formatVersion:
		return ownership.Invalid("format of the tables", a.format, fmt.Sprintf("must be %d", formatVersion), "no release wrote that format, so check the keyspace")
	}
	return nil
}
