package cassandra

import (
	"context"
	"errors"
	"fmt"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
)

// Check inspects the cluster for use with cfg: every node's version, settings and clock, the replication, the
// tables and the settings stored with them. It changes nothing, and ignores Owner and Hooks. It needs SELECT on the
// keyspace. Without SELECT on system_views.settings, it lists the settings as unchecked.
//
// Check returns a nil error for an unsafe cluster. Its error reports only an invalid cfg or a failed request.
// The caller must also test [Report.Err], and must not use the cluster if that returns an error.
//
// A session that is not from [Open], [Connect] or [Configure] is an error in the report, and may leave some nodes unchecked.
func Check(ctx context.Context, session *gocql.Session, cfg Config) (Report, error) {
	cfg = cfg.withDefaults()
	whole := cfg
	whole.Owner = "check" // Owner is optional here
	if err := joinContextError(ctx, errors.Join(whole.validateStore(session), whole.validateLease())); err != nil {
		return Report{}, fmt.Errorf("cassandra.Check: %w", err)
	}
	a := newAdmin(session, cfg)
	s, err := a.readCluster(ctx, allTables...)
	if err != nil {
		return Report{Nodes: s.nodes}, fmt.Errorf("cassandra.Check: %w", err)
	}
	r, err := a.checkSchema(ctx, s, ownershipTables)
	if err != nil {
		return r, fmt.Errorf("cassandra.Check: %w", err)
	}
	if r.Err() == nil {
		a.checkHintTable(&r, s)
		a.checkPermanentSessions(ctx, &r)
		a.checkRepaired(ctx, &r)
		a.checkSecondKeyspace(ctx, &r)
	}
	r.addInvalid(a.CheckProtected())
	a.checkNodes(ctx, &r)
	r.sort()
	return r, nil
}

// checkHintTable warns if the keyspace has no table for queues. Ownership works without it.
func (a *admin) checkHintTable(r *Report, s clusterInfo) {
	if _, found := s.tables[cqlname.HintTable]; !found {
		r.add(Warning, fmt.Sprintf("table %s.%s", a.cfg.Keyspace, cqlname.HintTable), "it does not exist", "waiters are served in no particular order", "run CreateSchema")
		return
	}
	if grace := s.tables[cqlname.HintTable].GCGrace; grace > 0 {
		r.add(Warning, fmt.Sprintf("table %s.%s", a.cfg.Keyspace, cqlname.HintTable), fmt.Sprintf("gc_grace_seconds is %d", grace),
			"the records of former waiters and members slow its reads down for that long, and too many stop a shard set",
			"ALTER TABLE … WITH gc_grace_seconds = 0, as a superuser if a guardrail forbids that")
	}
}

// readAndVerify is verify for a new snapshot.
func (a *admin) readAndVerify(ctx context.Context, tables []string) error {
	s, err := a.readCluster(ctx, tables...)
	if err != nil {
		return err
	}
	return a.verify(ctx, s, tables)
}

// verify returns the errors that checkSchema finds.
func (a *admin) verify(ctx context.Context, s clusterInfo, tables []string) error {
	r, err := a.checkSchema(ctx, s, tables)
	return errors.Join(err, r.Err())
}

// checkSchema runs the checks that any one node can answer.
func (a *admin) checkSchema(ctx context.Context, s clusterInfo, tables []string) (Report, error) {
	r := Report{Nodes: s.nodes}
	if a.checkCluster(ctx, &r, s); !s.keyspace.Found {
		return r, nil
	}
	complete := true
	for _, name := range tables {
		complete = a.checkTable(&r, s, name) && complete
		if name == cqlname.SessionTable || name == cqlname.OwnershipTable || name == cqlname.ShardTable {
			a.lacksReadRepair = a.lacksReadRepair || !s.tables[name].RepairsReads()
		}
	}
	if !complete {
		return r, nil
	}
	stored, err := a.settingsOf(ctx, s)
	switch {
	case errors.Is(err, errMetaEmpty):
		r.add(Error, "table "+cqlname.MetaTable, "it is empty", "the shared settings are missing", "run CreateSchema again, with the Buckets, Serial and DataCenter of any running process")
	case err != nil:
		return r, err
	default:
		r.addInvalid(stored.compare(a.cfg))
	}
	return r, nil
}

// settingsOf returns the stored settings. It reads them unless s has them.
func (a *admin) settingsOf(ctx context.Context, s clusterInfo) (sharedSettings, error) {
	if s.settings != nil {
		return *s.settings, nil
	}
	return a.readMeta(ctx, metaID)
}

// checkCluster runs the checks that ownership and the fence share.
func (a *admin) checkCluster(ctx context.Context, r *Report, s clusterInfo) {
	a.checkDataCenter(r)
	checkVersion(r, s.oldest())
	if !s.keyspace.Found {
		remedy := "run CreateSchema with Replication set, or create it"
		names, _ := a.ReadKeyspaceNames(ctx) // They only improve the remedy.
		if stored := otherCase(names, a.cfg.Keyspace); stored != "" {
			remedy = fmt.Sprintf("use %q, as the server stores the name", stored)
		}
		r.add(Error, "keyspace "+a.cfg.Keyspace, "it does not exist", "ownership cannot be stored", remedy)
		return
	}
	a.checkKeyspace(r, s)
}

func checkVersion(r *Report, v sysschema.Version) {
	if v.AtLeast(4, 0) {
		return
	}
	remedy := "upgrade every node to 4.1 or later"
	if v.Major == 3 && v.Minor == 0 {
		remedy = "use Apache Cassandra 4.1 or later; ScyllaDB reports 3.0.8 and is not supported, so upgrading it does not help"
	}
	r.add(Error, "cluster", fmt.Sprintf("a node runs version %d.%d", v.Major, v.Minor),
		"SERIAL reads and failed conditions are not linearizable before 4.0, so two owners could hold one resource", remedy)
}

// flatten lists the errors that errors.Join joined.
func flatten(err error) []error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return joined.Unwrap()
	}
	if err == nil {
		return nil
	}
	return []error{err}
}

// addInvalid adds an error for each [ownership.InvalidError] that err joins.
func (r *Report) addInvalid(err error) {
	for _, problem := range flatten(err) {
		if i, ok := errors.AsType[*ownership.InvalidError](problem); ok {
			r.add(Error, i.Field, "it is "+i.Value, "it "+i.Rule, i.Remedy)
		}
	}
}

// checkDataCenter checks that the session sends LOCAL_SERIAL requests to the right data centre.
func (a *admin) checkDataCenter(r *Report) {
	switch p := a.Policy(); {
	case a.cfg.Serial != gocql.LocalSerial:
	case p == nil:
		r.add(Error, "session", "it was not opened through Connect or Configure", "LOCAL_SERIAL is local to the coordinator, which could be in any data centre", "open it with Connect")
	case p.DataCenter != a.cfg.DataCenter:
		r.add(Error, "session", fmt.Sprintf("it was configured for data centre %q", p.DataCenter), fmt.Sprintf("DataCenter is %q, so the wrong data centre would coordinate", a.cfg.DataCenter), "pass the same Config to Connect")
	}
}
