package sqlfence

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/ownership"
)

// Size limits, in bytes. A fence's name is limited to [ownership.MaxResource].
const (
	MaxOperation  = 255
	MaxCheckpoint = 1024
)

// Config configures a [Fence]. Only Dialect is required.
type Config struct {
	Dialect Dialect
	// Isolation is the level of write transactions: the server's default, read committed, repeatable read or serializable.
	// SQLite accepts only the default and serializable, which are the same.
	Isolation sql.IsolationLevel
	// Timeout is how long the server lets a transaction wait for its client, and so how long a frozen owner keeps its
	// locks. Your function must not pause that long between statements. It also bounds each of the fence's own statements,
	// which get a second more after each timeout. Default 5 s; from 1 s to 24 hours.
	Timeout time.Duration
	// Retention is how long, at least, [Writer.Do] remembers an operation id. Do requires it. Later writes delete
	// the expired ids of all names.
	Retention time.Duration
	// AllowUnreplicated accepts every commit that the server reports as successful, so a failover can lose accepted writes. Set it to
	// keep writing when MySQL's semi-synchronous replication falls back to asynchronous. By default, on a server that is configured to
	// replicate synchronously, a write is Accepted only once it is replicated, and on PostgreSQL the fence turns synchronous_commit on
	// for its transactions. If it cannot read the standbys' positions, it replaces pgx's Frontend.Trace.
	AllowUnreplicated bool
	// Hooks receive verdicts, unknown outcomes, and retried errors such as lock waits.
	Hooks ownership.Hooks
}

// Fence guards writes to one database. It is safe for concurrent use and needs no Close.
type Fence struct {
	db  *sql.DB
	cfg Config
	sql statements
	fenceAccess

	sweeper sweeper

	semiSyncDisabled atomic.Pointer[time.Time] // when the server last said so
	roundTrip        atomic.Int64              // the duration of the last BEGIN

	server     storewatch.Server
	refusals   storewatch.Server // see recordFailure
	probing    atomic.Bool
	pgxAddress atomic.Pointer[pgxAddress] // of the last connection, or nil
}

// New checks cfg and the tables of [CreateSchema], and writes nothing. db must reach the primary.
func New(ctx context.Context, db *sql.DB, cfg Config) (*Fence, error) {
	cfg.Hooks = hookutil.Resolve(cfg.Hooks)
	cfg.Timeout = cmp.Or(cfg.Timeout, 5*time.Second)
	err := errors.Join(checkArguments(ctx, db), cfg.validate())
	if err == nil {
		err = cfg.Dialect.checkSchema(ctx, db)
	}
	var server mysqlServer
	if err == nil && cfg.Dialect == MySQL {
		server, err = inspectMySQL(ctx, db)
	}
	if err != nil {
		return nil, fmt.Errorf("sqlfence.New: %w", err)
	}
	if cfg.Dialect == SQLite {
		cfg.Isolation = sql.LevelDefault
	}
	f := &Fence{db: db, cfg: cfg, sql: cfg.Dialect.statements(cfg.Timeout, server)}
	access.Of(&f.fenceAccess).f = f
	if conn, err := db.Conn(ctx); err == nil { // The network can fail before the first transaction.
		f.notePgxAddress(conn)
		conn.Close()
	}
	return f, nil
}

func (c Config) validate() error {
	errs := []error{c.Dialect.validate()}
	levels := []sql.IsolationLevel{sql.LevelDefault, sql.LevelSerializable}
	if c.Dialect != SQLite {
		levels = append(levels, sql.LevelReadCommitted, sql.LevelRepeatableRead)
	}
	if !slices.Contains(levels, c.Isolation) {
		errs = append(errs, ownership.Invalid("Isolation", c.Isolation, fmt.Sprintf("must be one of %q", levels), "leave it unset for the server's default"))
	}
	if c.Timeout < time.Second || c.Timeout > ownership.MaxTTL {
		errs = append(errs, ownership.Invalid("Timeout", c.Timeout, "must be from 1s to 24h", "check its unit"))
	}
	if c.Retention != 0 && c.Retention < time.Second {
		errs = append(errs, ownership.Invalid("Retention", c.Retention, "must be 0 or at least 1s", "check its unit"))
	}
	return errors.Join(errs...)
}

func (d Dialect) validate() error {
	if _, ok := columnQueries[d]; !ok {
		return ownership.Invalid("Dialect", fmt.Sprintf("%.40q", d), "must be sqlfence.PostgreSQL, MySQL or SQLite", "use MySQL for MariaDB")
	}
	return nil
}

func checkArguments(ctx context.Context, db *sql.DB) error {
	if ctx == nil {
		return ctxutil.ErrNil
	}
	if db == nil {
		return ownership.Invalid("db", "nil", "must not be nil", "open it with sql.Open")
	}
	return nil
}
