package sink

import (
	"context"
	"fmt"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/background"
	"github.com/tenure-go/tenure/ownership"
)

// Apply returns the INSERT, UPDATE and DELETE statements for a record, or none. It is called for the records of a
// partition in order, and concurrently for different partitions. It is called again for records that were not committed,
// so it must have no effect except on the state that [Load] created. An error rejects the record, unless it is one that
// [ErrRetry] describes.
//
// Each call gets its own copy of the record. It may change r, but must not overwrite the bytes of its key, value or headers.
//
// With Config.Journal, the statements may write any partitions of its tables. See [cassandra.JournalWriter.Write].
//
// With Config.Table, all statements must write to the record's partition of that table. To let many records share a
// lightweight transaction, set a value that every record changes with a separate statement of the form
// SET balance = ?.
type Apply func(r *kgo.Record) ([]cassandra.Statement, error)

// Load reads the stored state after a takeover, when no other process can change it, and returns an Apply that keeps the state in
// memory. Load is called again whenever that memory may differ from what is stored. Its errors are retried, except for
// [ErrBadRecord] with Config.Journal and Config.Key.
//
// With Config.Key, about 10,000 keys of each partition are cached. So a key's Apply and Reject must not change rows that another
// key's Load reads.
type Load func(ctx context.Context, s *State) (Apply, error)

// State gives [Load] access to the stored state.
type State struct {
	// Key is the result of Config.Key, or else of Config.Partition.
	Key []any
	// Tenure is the tenure of the Kafka partition.
	Tenure *ownership.Tenure

	store    store
	keyTypes *keyTypes // set for a journal with Config.Key
}

// Query returns a query that sees all committed writes. Use it in Load: while Apply runs, the earlier records of its batch
// are not committed yet.
func (s *State) Query(ctx context.Context, cql string, args ...any) *gocql.Query {
	if s.keyTypes != nil {
		args = s.keyTypes.observe(s.Key, args)
	}
	return s.store.Query(ctx, cql, args...)
}

// Run consumes the topics and writes the statements of each record exactly once, until ctx ends. It then commits the
// batches in flight and returns nil, or an error if it could not stop within Kafka.Timing.Drain.
//
// Invalid configuration, tables or topics are returned together before anything is consumed. The findings of [Check] and
// all later errors go to the OnTrouble hooks, and the errors are retried.
func Run(ctx context.Context, cfg Config, apply Apply) error {
	var invalid error
	if apply == nil {
		invalid = ownership.Invalid("apply", "nil", "must be a function", "return the statements of a record")
	}
	return prefixed("sink.Run", run(ctx, cfg, func(context.Context, *State) (Apply, error) { return apply, nil }, false, invalid))
}

// RunStateful is [Run] for statements that depend on stored state.
func RunStateful(ctx context.Context, cfg Config, load Load) error {
	var invalid error
	if load == nil {
		invalid = ownership.Invalid("load", "nil", "must be a function", "use Run for statements that depend on the record alone")
	}
	return prefixed("sink.RunStateful", run(ctx, cfg, load, true, invalid))
}

// Check inspects a deployment without joining the group, writing or calling hooks. The error is the one that would stop
// [Run] from starting. The report lists Cassandra settings that weaken the guarantee, such as a single replica,
// durable_writes = false, or SimpleStrategy under LOCAL_SERIAL.
func Check(ctx context.Context, cfg Config) (cassandra.Report, error) {
	silent := ownership.Hooks{}
	cfg.Kafka.Hooks, cfg.Table.Hooks, cfg.Journal.Hooks = silent, silent, silent
	var scans background.Group
	defer scans.Close(ctxutil.Cancelled)
	s, err := open(ctx, cfg, &scans)
	if err != nil {
		return cassandra.Report{}, prefixed("sink.Check", err)
	}
	report, err := s.layout.check(ctx)
	return report, prefixed("sink.Check", err)
}

func prefixed(name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", name, err)
}
