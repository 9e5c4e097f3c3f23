package cassandra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/background"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
)

// JournalConfig describes a [Journal].
type JournalConfig struct {
	// Keyspace contains the table of [CreateJournalTable].
	Keyspace string
	// Tables lists the tables that may be written, as "table" within Keyspace or as "keyspace.table". Names are as in
	// [FenceConfig]. A process replays statements only on these tables, so deploy a longer list to every process before
	// any of them writes to a new table.
	Tables []string
	// Serial and DataCenter are as in [FenceConfig]. The tables are written and read at QUORUM under SERIAL, and at
	// LOCAL_QUORUM under LOCAL_SERIAL.
	Serial     gocql.SerialConsistency
	DataCenter string
	// RequestTimeout is as in [FenceConfig]. Default 2 s.
	RequestTimeout time.Duration
	// Retention is how long [JournalWriter.Do] remembers operation ids: whole seconds, and at least a minute. Default:
	// no operation ids.
	Retention time.Duration
	// MaxWriteBytes limits the encoded size of one call's statements. It must be below the server's max_mutation_size and
	// column_value_size_fail_threshold. Default 1 MiB, or the server's limit if that is lower. Larger writes may need a longer
	// RequestTimeout.
	MaxWriteBytes int
	// Hooks receive the same events as those of a [Fence].
	Hooks ownership.Hooks
	// AllowSingleReplica stops [Journal.Check] from reporting a keyspace with one replica. Use it for development only.
	AllowSingleReplica bool
}

// Journal fences writes to any partitions of several tables, without changing their schema. It is a write-ahead log behind a [Fence]:
//
//  1. One lightweight transaction commits a batch of statements to the log, each with a write timestamp above all earlier
//     ones. A stale owner is refused here, before any table changes.
//  2. The statements are applied as plain quorum writes with those timestamps, so a repeated or late one changes nothing.
//  3. A new owner replays the last batch, unless it is marked as applied.
//
// A process finishes its interrupted writes in the background, and the Close of its ownership or [Client] waits for them. Until the
// session is closed, a Journal also scans for the writes of crashed owners on its tables, and applies them within about an hour.
//
// Writes are atomic but not isolated: other readers can see part of one until it is applied or replayed. Each row must
// be written through one journal name only, and by nothing else.
//
// A Journal is safe for concurrent use.
type Journal struct {
	cfg        JournalConfig
	log        *Fence
	texts      journalTexts
	tables     []binder.TableName
	statements *binder.Cache
	dryRun     dryRun
	inFlight   chan struct{} // one element per plain write
	lastClock  atomic.Pointer[serverClock]

	//lint:ignore U1000 Package sink uses it.
	journalAccess
}

// NewJournal inspects the tables and returns their journal. It reports all invalid settings and tables together, and
// passes the findings of [Journal.Check] to the OnTrouble hooks, except that it samples no rows. Like [NewFence], it fails
// unless all nodes have each table that is less than an hour old.
//
// With a [Client], prefer [Client.Journal] or [Client.JournalWith]. They take the settings from the client, and create
// tenure_journal if it is missing. Use NewJournal if the tenures come from elsewhere, such as Kafka.
func NewJournal(ctx context.Context, session *gocql.Session, cfg JournalConfig) (*Journal, error) {
	return newJournal(ctx, session, cfg, nil, nil)
}

// createLog creates tenure_journal in a keyspace.
type createLog func(ctx context.Context, keyspace string) error

// newJournal calls create, unless it is nil, if the keyspace exists and lacks tenure_journal. scans may be nil.
func newJournal(ctx context.Context, session *gocql.Session, cfg JournalConfig, create createLog, scans *background.Group) (*Journal, error) {
	cfg.Hooks = hookutil.Resolve(cfg.Hooks)
	j := &Journal{cfg: cfg, texts: newJournalTexts(cfg.Keyspace), inFlight: make(chan struct{}, maxJournalRequests)}
	var tablesErr error
	j.tables, tablesErr = parseJournalTargets(cfg.Keyspace, cfg.Tables)
	keyspaces, err := j.inspectLog(ctx, session, create)
	if err == nil {
		err = j.checkTargets(ctx, keyspaces)
	}
	err = errors.Join(tablesErr, err)
	if err == nil {
		err = j.load(ctx, keyspaces)
	}
	if err != nil {
		return nil, fmt.Errorf("cassandra.NewJournal: %w", err)
	}
	j.log.reportFindings(j.checkCluster(ctx, keyspaces))
	j.joinScans(session, scans)
	return j, nil
}

// inspectLog sets j.log, and checks its table. It returns the snapshots of all keyspaces that the journal uses.
func (j *Journal) inspectLog(ctx context.Context, session *gocql.Session, create createLog) (keyspaces map[string]clusterInfo, err error) {
	c := j.cfg
	j.log, err = newFence(ctx, session, FenceConfig{
		Keyspace: c.Keyspace, Table: cqlname.JournalTable, Serial: c.Serial, DataCenter: c.DataCenter,
		RequestTimeout: c.RequestTimeout, Retention: c.Retention, AllowSingleReplica: c.AllowSingleReplica, Hooks: c.Hooks,
	})
	if err != nil {
		return nil, err
	}
	keyspaces, err = j.readKeyspaces(ctx)
	if s := keyspaces[c.Keyspace]; err == nil && create != nil && s.keyspace.Found && !s.hasTables(cqlname.JournalTable) {
		if err := create(ctx, c.Keyspace); err != nil {
			return nil, fmt.Errorf("creating the journal's table: %w", err)
		}
		keyspaces, err = j.readKeyspaces(ctx)
	}
	if err != nil {
		return nil, err
	}
	err = j.log.checkSchema(ctx, keyspaces[c.Keyspace])
	if invalid, ok := errors.AsType[*ownership.InvalidError](err); ok && invalid.Field == "table "+j.log.name() {
		return nil, ownership.Invalid(invalid.Field, "missing or different", "must have the journal's schema", "run the statement of cassandra.CreateJournalTable")
	}
	return keyspaces, err
}

// checkTargets validates MaxWriteBytes and the tables, and reports all errors together.
func (j *Journal) checkTargets(ctx context.Context, keyspaces map[string]clusterInfo) error {
	c := &j.cfg
	serverLimit := j.log.cfg.MaxWriteBytes
	c.MaxWriteBytes = cmp.Or(c.MaxWriteBytes, min(1<<20, serverLimit))
	var errs []error
	if c.MaxWriteBytes < 0 || c.MaxWriteBytes > serverLimit {
		errs = append(errs, ownership.Invalid("MaxWriteBytes", c.MaxWriteBytes, fmt.Sprintf("must be from 1 to the server's limit of %d", serverLimit), "leave it 0 for 1 MiB"))
	}
	for _, name := range j.tables {
		errs = append(errs, j.checkTarget(ctx, keyspaces[name.Keyspace], name))
	}
	return errors.Join(errs...)
}

// load prepares a journal whose tables have passed their checks, and waits until they may be used.
func (j *Journal) load(ctx context.Context, keyspaces map[string]clusterInfo) error {
	a := j.log.admin()
	j.log.journal = &j.texts
	j.statements = binder.NewCache(binder.Config{
		Reader:   a.Reader,
		Policy:   j.log.policy,
		Replayed: true,
		Resolve:  j.targetOf,
		Check:    func(_ *cqlcheck.Statement, t *binder.Table) error { return checkIdempotent(t.TableName, t.Table) },
	})
	var steps []sysschema.Step
	for _, name := range j.tables {
		id := keyspaces[name.Keyspace].tables[name.Name].ID
		steps = append(steps, func(ctx context.Context) error { return a.awaitFound(ctx, name, id) })
	}
	return j.log.loadSchema(ctx, keyspaces[j.cfg.Keyspace], append(steps, j.calibrateDryRun)...)
}
