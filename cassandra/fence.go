package cassandra

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/clock"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/ownership"
)

// FenceConfig describes a table to fence.
type FenceConfig struct {
	// Keyspace and Table are the names as the server stores them: unquoted, and in lower case unless created in quotes.
	Keyspace, Table string
	// Serial is as in [Config]. All writers of the table must use the same level. It may differ from the ownership
	// tables'.
	Serial gocql.SerialConsistency
	// DataCenter is as in [Config]. All writers of the table must use the same one.
	DataCenter string
	// RequestTimeout bounds each request. After a timeout the writer reads the outcome back and retries on another
	// node. While the servers or the link are slow, the timeout grows to at most 32 times this value, or the driver's Timeout.
	// The default is 2 s.
	RequestTimeout time.Duration
	// Retention is how long [Writer.Do] remembers an operation id, or 0 to disable ids. It must be at least a minute
	// and exceed the longest redelivery delay. Each id occupies a row, so range deletes are rejected when it is set.
	Retention time.Duration
	// OperationKey returns the clustering key of the row that records an id, in column order. It must be deterministic,
	// and its keys must differ from each other and from those of data rows. If the clustering key is one text column,
	// the default is "op/" + id.
	OperationKey func(id string) []any
	// Observe turns enforcement off while a live table adopts the fence. Writes with a stale token or an ended tenure
	// are applied, and reported to Hooks as a [fence.VerdictEvent] with Observed set.
	Observe bool
	// Hooks receive verdicts ([fence.HookVerdict]), unknown outcomes ([ownership.HookUnknown]), and retried errors and
	// the findings of [Fence.Check] ([ownership.HookTrouble]). A hook must not wait for a write.
	Hooks ownership.Hooks
	// AllowSingleReplica stops [Fence.Check] from reporting a keyspace with one replica. Use it for development only.
	AllowSingleReplica bool
	// MaxWriteBytes limits the encoded size of one call. The default is 15/16 of the server's max_mutation_size or
	// native_transport_max_frame_size, whichever is lower, or 15 MiB if the user cannot read system_views.settings.
	MaxWriteBytes int
}

// Fence protects one table with fencing tokens. After its first takeover, each partition stores the highest token
// it has seen and rejects writes with a lower one.
//
// The table needs the static columns of [AddColumns], and every write must go through a [Writer]. A plain write
// carries the client's timestamp and can hide fenced writes. TRUNCATE or a partition delete erases the fence.
//
// A Fence is safe for concurrent use.
//
// Prefer a [Journal], which needs no change to the table. Use a Fence if you need IF conditions or fewer round trips, or
// if readers must never see part of a write.
type Fence struct {
	client     *cqlclient.Client
	policy     *cqlclient.Policy
	cfg        FenceConfig
	statements *binder.Cache
	table      atomic.Pointer[fencedTable] // the definition that was seen last

	journal *journalTexts // set if the table is a journal's log

	clock clock.Clock // keeps running during suspend, as the servers' TTLs do

	newPartitions atomic.Int64 // consecutive takeovers that found no fence
	server        storewatch.Server

	fenceAccess
}

// NewFence validates cfg and the table's schema, and returns the table's fence. An unsafe keyspace is not an error
// here: NewFence reports it to the OnTrouble hooks, and [Fence.Check] returns it.
//
// The session must come from [Open], [Connect] or [Configure].
//
// If the table is less than an hour old, NewFence waits up to 30 s for all nodes to have it, and fails otherwise. A paused node could
// still replace the table with an empty one. To use a new table during an outage, create it WITH ID = a random (version 4) UUID.
// Generate that UUID once, not in each process, because this check trusts it.
//
// The fence follows later schema changes. After the table is recreated, take its partitions over again.
//
// With a [Client], prefer [Client.Fence] or [Client.FenceWith]. They take the session, the serial consistency and the
// hooks from the client. Use NewFence if the tenures come from elsewhere, such as Kafka.
func NewFence(ctx context.Context, session *gocql.Session, cfg FenceConfig) (*Fence, error) {
	f, s, err := openFence(ctx, session, cfg)
	if err != nil {
		return nil, fmt.Errorf("cassandra.NewFence: %w", err)
	}
	f.reportFindings(f.checkCluster(ctx, s))
	return f, nil
}

// openFence also returns the snapshot on which it has checked the table.
func openFence(ctx context.Context, session *gocql.Session, cfg FenceConfig) (f *Fence, s clusterInfo, err error) {
	f, err = newFence(ctx, session, cfg)
	if err != nil {
		return nil, s, err
	}
	s, err = f.readCluster(ctx)
	if err != nil {
		return nil, s, err
	}
	if err := f.checkSchema(ctx, s); err != nil {
		return nil, s, err
	}
	return f, s, f.loadSchema(ctx, s)
}

// newFence validates cfg. It sends no request.
func newFence(ctx context.Context, session *gocql.Session, cfg FenceConfig) (*Fence, error) {
	if ctx == nil {
		return nil, ctxutil.ErrNil
	}
	if cfg.Serial == 0 {
		cfg.Serial = gocql.Serial
	}
	if cfg.RequestTimeout == 0 {
		cfg.RequestTimeout = 2 * time.Second
	}
	cfg.Hooks = hookutil.Resolve(cfg.Hooks)
	if err := cfg.validate(session); err != nil {
		return nil, err
	}
	client := cqlclient.New(session, cfg.Serial)
	f := &Fence{client: client, policy: client.Policy(), cfg: cfg, clock: clock.System()}
	access.Of(&f.fenceAccess).f = f
	return f, nil
}

func (c FenceConfig) validate(session *gocql.Session) error {
	errs := []error{Config{Keyspace: c.Keyspace, Serial: c.Serial, DataCenter: c.DataCenter}.validateWriter(session)}
	if !keyspaceName.MatchString(c.Table) {
		errs = append(errs, ownership.Invalid("Table", fmt.Sprintf("%.60q", c.Table), "must be 1 to 48 letters, digits and underscores", "name the table to fence"))
	}
	if slices.Contains(allTables, c.Table) {
		errs = append(errs, ownership.Invalid("Table", fmt.Sprintf("%q", c.Table), "must be an application table", "this package manages that table"))
	}
	if c.RequestTimeout < time.Millisecond || c.RequestTimeout > ownership.MaxTTL {
		errs = append(errs, ownership.Invalid("RequestTimeout", c.RequestTimeout, fmt.Sprintf("must be from 1ms to %v", ownership.MaxTTL), "leave it 0 for 2s"))
	}
	if c.Retention != 0 && (c.Retention < minRetention || c.Retention%time.Second != 0 || c.Retention > cqlclient.MaxTTL*time.Second) {
		errs = append(errs, ownership.Invalid("Retention", c.Retention, fmt.Sprintf("must be whole seconds, from %v to %v", minRetention, cqlclient.MaxTTL*time.Second), "leave it 0 to disable operation ids"))
	}
	if c.MaxWriteBytes < 0 {
		errs = append(errs, ownership.Invalid("MaxWriteBytes", c.MaxWriteBytes, "must not be negative", "leave it 0 to use the server's limit"))
	}
	if c.OperationKey != nil && c.Retention == 0 {
		errs = append(errs, ownership.Invalid("Retention", 0, "must be set together with OperationKey", "set it above the longest redelivery delay"))
	}
	return errors.Join(errs...)
}

func (f *Fence) name() string { return f.cfg.Keyspace + "." + f.cfg.Table }
