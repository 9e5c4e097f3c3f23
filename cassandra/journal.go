package cassandra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/internal/hookutil"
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
	// RequestTimeout bounds each request. Default 2 s.
	RequestTimeout time.Duration
	// Retention is how long [JournalWriter.Do] remembers operation ids: whole seconds, and at least a minute. Default:
	// no operation ids.
	Retention time.Duration
	// MaxWriteBytes limits the encoded size of one call's statements. It must be below the server's max_mutation_size.
	// Default 1 MiB, or the server's limit if that is lower. Larger writes may need a longer RequestTimeout.
	MaxWriteBytes int
	// Hooks receive the same events as those of a [Fence].
	Hooks ownership.Hooks
	// AllowSingleReplica stops [Journal.Check] from reporting a keyspace with one replica. Use it for development only.
	AllowSingleReplica bool
}

// Journal fences writes to any partitions of several tables, without changing their schema. Counter tables and the elements
// of non-frozen lists are refused, because a repeated write would change them again. It is a write-ahead log behind a [Fence]:
//
//  1. One lightweight transaction commits a batch of statements to the log, each with a write timestamp above all earlier
//     ones. A stale owner is refused here, before any table changes.
//  2. The statements are applied as plain quorum writes with those timestamps, so a repeated or late one changes nothing.
//  3. A new owner replays the last batch, unless it is marked as applied.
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
}

// NewJournal inspects the tables and returns their journal. It reports all invalid settings and tables together, and
// passes the findings of [Journal.Check] to the OnTrouble hooks. Like [NewFence], it fails unless all nodes have
// each table that is less than an hour old.
//
// With a [Client], prefer [Client.Journal] or [Client.JournalWith]. They take the settings from the client, and create
// [JournalTable] if it is missing. Use NewJournal if the tenures come from elsewhere, such as Kafka.
func NewJournal(ctx context.Context, session *gocql.Session, cfg JournalConfig) (*Journal, error) {
	cfg.Hooks = hookutil.Resolve(cfg.Hooks)
	j := &Journal{cfg: cfg, texts: newJournalTexts(cfg.Keyspace), inFlight: make(chan struct{}, maxJournalRequests)}
	if err := j.open(ctx, session); err != nil {
		return nil, fmt.Errorf("cassandra.NewJournal: %w", err)
	}
	check := sync.OnceValues(func() (Report, error) { return j.Check(ctx) })
	ownership.Each(cfg.Hooks, func(h ownership.HookTrouble) {
		r, err := check()
		if err != nil {
			h.OnTrouble(ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: j.log.name(), Attempt: 1, Err: err})
		}
		for _, finding := range r.Findings {
			h.OnTrouble(ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: j.log.name(), Attempt: 1, Err: finding})
		}
	})
	return j, nil
}

func (j *Journal) openLog(ctx context.Context, session *gocql.Session) (err error) {
	c := j.cfg
	j.log, err = NewFence(ctx, session, FenceConfig{
		Keyspace: c.Keyspace, Table: JournalTable, Serial: c.Serial, DataCenter: c.DataCenter,
		RequestTimeout: c.RequestTimeout, Retention: c.Retention, AllowSingleReplica: c.AllowSingleReplica, Hooks: ownership.Hooks{},
	})
	if invalid, ok := errors.AsType[*ownership.InvalidError](err); ok && invalid.Field == "table "+c.Keyspace+"."+JournalTable {
		return ownership.Invalid(invalid.Field, "missing or different", "must have the journal's schema", "run the statement of cassandra.CreateJournalTable")
	}
	return cmp.Or(errors.Unwrap(err), err) // without NewFence's name
}

func (j *Journal) open(ctx context.Context, session *gocql.Session) error {
	c := &j.cfg
	var tablesErr error
	j.tables, tablesErr = parseJournalTargets(c.Keyspace, c.Tables)
	if err := j.openLog(ctx, session); err != nil {
		return errors.Join(tablesErr, err)
	}
	j.log.journal = &j.texts
	j.log.cfg.Hooks = c.Hooks // set after NewFence, which would report its findings a second time
	errs, serverLimit := []error{tablesErr}, j.log.cfg.MaxWriteBytes
	if c.MaxWriteBytes = cmp.Or(c.MaxWriteBytes, min(1<<20, serverLimit)); c.MaxWriteBytes < 0 || c.MaxWriteBytes > serverLimit {
		errs = append(errs, ownership.Invalid("MaxWriteBytes", c.MaxWriteBytes, fmt.Sprintf("must be from 1 to the server's limit of %d", serverLimit), "leave it 0 for 1 MiB"))
	}
	for _, name := range j.tables {
		_, err := j.readTable(ctx, name)
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	for _, name := range j.tables {
		if err := j.log.admin().awaitUsable(ctx, name, foundTable); err != nil {
			return err
		}
	}
	j.statements = binder.NewCache(binder.Config{
		Reader:   j.log.admin().Reader,
		Policy:   j.log.policy,
		Replayed: true,
		Resolve:  j.targetOf,
		Check:    func(_ *cqlcheck.Statement, t *binder.Table) error { return checkIdempotent(t.TableName, t.Table) },
	})
	return j.calibrateDryRun(ctx)
}
