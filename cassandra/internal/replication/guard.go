package replication

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/clock"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
)

// ALTER KEYSPACE moves no data, so new replicas are empty until a repair. If they can form a quorum, a held resource looks
// vacant, and a live session looks expired. A Guard follows these rules:
//
//  1. A write that relies on a missing row is sent only after the replication has been read again. For any other write, the
//     last reading may be maxAge old.
//  2. If a quorum under that replication can miss an earlier write, the tables are repaired and the replication is recorded
//     before the write. The write's own conditions then see the true rows.
//  3. Any other change is repaired in the background, and for at most firstRepairTime at the start of a process, which may be
//     too short-lived for that. The record changes only after a repair, so small changes add up.
//  4. Without a record, no change is known. The tables are repaired for at most firstRepairTime, and a failure stops nothing.
//  5. A repair reads only the current replicas. If the removed ones can form a quorum, nothing is repaired, recorded or
//     written until an operator acts.
//
// A check at the start of the process would not be enough, because it would miss a standby that is already waiting.

const (
	maxAge = time.Second
	// maxGap is the longest time between two equal readings in which the replication cannot have changed, been repaired and
	// changed back.
	maxGap          = 2 * time.Second
	firstRepairTime = 5 * time.Second
)

// Config names what a Guard protects: one table, and the sessions that its rows refer to.
type Config struct {
	Reader       sysschema.Reader
	Keyspace     string
	DataCenter   string // the only one whose replicas form the quorum; empty for all
	Table        string
	SessionTable string
	RecordID     cqlclient.UUID // of the record's row in SessionTable
	Warn         func(error)
}

// Guard decides when one table may be written. It is safe for concurrent use, and starts no goroutine.
type Guard struct {
	cfg        Config
	clock      clock.Clock
	reads      cqlclient.SharedRead[reading]
	serverTime atomic.Pointer[serverTime]
	safe       atomic.Pointer[reading]        // the last replication that was found safe; it has no replicas after an unsafe one
	tableID    atomic.Pointer[cqlclient.UUID] // of SessionTable, as last read

	lock     chan struct{} // guards the fields below
	repaired Replicas      // the last replication under which all replicas had the rows; nil if unknown
	recorded bool          // the stored record needs no write
	lacksID  bool          // the stored record has no table id; see record.go
	newer    bool          // the stored record has a later format, and must not be replaced
	stopped  bool          // rule 5 has applied; renewals went on, so the former replication needs a repair too
	progress *repair
}

type reading struct {
	replicas Replicas
	at       time.Time
}

// NewGuard sends no request.
func NewGuard(cfg Config) *Guard {
	return &Guard{cfg: cfg, clock: clock.System(), lock: make(chan struct{}, 1)}
}

func (g *Guard) qualified(table string) string { return cqlclient.Quote(g.cfg.Keyspace) + "." + table }

// Admit returns nil if a conditional write may be sent on a route. rowMissing says that the write expects no row.
func (g *Guard) Admit(ctx context.Context, route cqlclient.Route, rowMissing bool) error {
	last := g.safe.Load()
	if last != nil && !rowMissing && time.Since(last.at) < maxAge {
		return nil
	}
	now, err := g.read(ctx, route)
	if err != nil || len(now.replicas) == 0 { // The keyspace is missing, or its strategy is unknown.
		return err
	}
	ctx, cancel := ctxutil.NextRequest(ctx)
	defer cancel()
	if last == nil || !maps.Equal(last.replicas, now.replicas) || g.missedChange(ctx, route, *last, now) {
		err = g.withLock(ctx, func() error { return g.makeSafe(ctx, now.replicas) })
	}
	if err == nil {
		g.safe.Store(&now)
	} else if last != nil {
		g.safe.Store(&reading{})
	}
	return err
}

// Texts returns the statements that Admit sends while the replication stays the same.
func (g *Guard) Texts() []string { return []string{sysschema.SelectKeyspace, g.selectRecord().CQL} }

// missedChange reports whether another process may have recorded a change between two equal readings. It does not take the
// lock, which a background repair can hold for long, and it asks only the write's own coordinator.
func (g *Guard) missedChange(ctx context.Context, route cqlclient.Route, last, now reading) bool {
	if now.at.Sub(last.at) < maxGap {
		return false
	}
	stored, err := g.readRecord(ctx, route)
	return err != nil || stored.isValid() && !stored.Replicas.allowsWritesUnder(now.replicas)
}

// Maintain repairs and records any change. Claims may be rare, and the repair needs all replicas, so it must not wait for the next
// claim: that one may follow the failure of a node.
func (g *Guard) Maintain(ctx context.Context) error {
	if err := g.Admit(ctx, cqlclient.Route{}, true); err != nil {
		return err
	}
	safe := g.safe.Load()
	if safe == nil || len(safe.replicas) == 0 {
		return nil
	}
	// These repairs are optional, so the next call retries them, and no failure is reported.
	_ = g.withLock(ctx, func() error {
		if g.isRecorded(safe.replicas) {
			return nil
		}
		if err := g.loadRecord(ctx); err != nil || g.isRecorded(safe.replicas) {
			return err
		}
		if !g.repaired.allowsWritesUnder(safe.replicas) { // Another process has recorded a later change.
			return nil
		}
		return g.repairAndRecord(ctx, safe.replicas)
	})
	return nil
}

func (g *Guard) isRecorded(replicas Replicas) bool {
	return g.recorded && !g.lacksID && maps.Equal(g.repaired, replicas)
}

// Used reports whether Admit has ever succeeded.
func (g *Guard) Used() bool { return g.safe.Load() != nil }

// Unrepaired returns the change for which claims would wait, or nil.
func (g *Guard) Unrepaired(ctx context.Context) (*Change, error) {
	now, err := g.read(ctx, cqlclient.Route{})
	if err != nil || len(now.replicas) == 0 {
		return nil, err
	}
	stored, err := g.readRecord(ctx, g.recordRoute())
	if err != nil || !stored.isValid() {
		return nil, err
	}
	return g.changeBetween(ctx, stored.Replicas, now.replicas)
}

func (g *Guard) withLock(ctx context.Context, f func() error) error {
	select {
	case g.lock <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("another call is still checking the replication of keyspace %s, or repairing its tables: %w", g.cfg.Keyspace, cqlclient.ContextError(ctx))
	}
	defer func() { <-g.lock }()
	return f()
}

// read asks the coordinator of a route, whose view decides which replicas the write reaches. Concurrent calls can share a request.
func (g *Guard) read(ctx context.Context, route cqlclient.Route) (reading, error) {
	return g.reads.Do(ctx, g.cfg.Reader.Client, route, func(ctx context.Context) (reading, string, error) { return g.sendRead(ctx, route) })
}

func (g *Guard) sendRead(ctx context.Context, route cqlclient.Route) (_ reading, host string, _ error) {
	began := time.Now()
	sent := g.clock.Now()
	reader := g.cfg.Reader
	reader.Node = route
	reader.Node.Local = true
	keyspace, err := reader.ReadKeyspace(ctx, g.cfg.Keyspace)
	if err != nil {
		return reading{}, "", fmt.Errorf("reading the replication of keyspace %s: %w", g.cfg.Keyspace, err)
	}
	if keyspace.Found {
		g.serverTime.Store(&serverTime{time: keyspace.ReadAt, sent: sent})
	}
	byDataCenter, _ := sysschema.Replicas(keyspace)
	return reading{Deciding(byDataCenter, g.cfg.DataCenter), began}, keyspace.Host, nil
}

// makeSafe applies rules 2 to 5.
func (g *Guard) makeSafe(ctx context.Context, current Replicas) error {
	if err := g.loadRecord(ctx); err != nil {
		return err
	}
	if g.repaired == nil {
		g.findOrCreateRecord(ctx, current)
	}
	change, err := g.changeBetween(ctx, g.repaired, current)
	switch {
	case err != nil:
		return err
	case change == nil && g.stopped:
		return g.repairFirst(ctx, fmt.Sprintf("the replication of keyspace %s has returned to %v", g.cfg.Keyspace, current), current)
	case change == nil:
		if !g.Used() && !maps.Equal(g.repaired, current) {
			brief, cancel := briefly(ctx)
			defer cancel()
			_ = g.repairAndRecord(brief, current) // Maintain continues it.
		}
		return nil
	case change.QuorumRemoved:
		g.stopped = true
		g.progress = nil
		return &cqlerror.Explained{Meaning: g.describe(change), Err: errors.New(RemovedQuorumRisk), Remedy: RemovedQuorumRemedy}
	}
	return g.repairFirst(ctx, g.describe(change), current)
}

// repairFirst applies rule 2.
func (g *Guard) repairFirst(ctx context.Context, reason string, current Replicas) error {
	if err := g.repairAndRecord(ctx, current); err != nil {
		return fmt.Errorf("%s, so claims wait for a repair of %s, which needs all replicas to be up: %w", reason, g.cfg.Table, err)
	}
	g.stopped = false
	g.cfg.Warn(fmt.Errorf("%s, and this process has repaired %s; if you have not done so, run a full repair for your own tables", reason, g.cfg.Table))
	return nil
}

func (g *Guard) loadRecord(ctx context.Context) error {
	stored, err := g.readRecord(ctx, g.recordRoute())
	if err != nil {
		return err
	}
	g.newer = stored.Format > recordFormat
	g.recorded = g.newer
	g.lacksID = stored.isValid() && stored.tableID == cqlclient.UUID{}
	if stored.isValid() {
		g.repaired = stored.Replicas
		g.recorded = true
	}
	return nil
}

// briefly bounds an optional repair, and leaves time for the write.
func briefly(ctx context.Context) (context.Context, context.CancelFunc) {
	limit := firstRepairTime
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	return context.WithTimeout(ctx, limit)
}

// findOrCreateRecord sets g.repaired when a quorum has shown no record. That quorum may consist of new replicas.
func (g *Guard) findOrCreateRecord(ctx context.Context, current Replicas) {
	brief, cancel := briefly(ctx)
	defer cancel()
	g.repaired = current
	if g.newer || g.repairRecord(brief) != nil || g.loadRecord(ctx) != nil || g.recorded {
		return
	}
	err := g.repairTables(brief, &repair{tables: []string{g.cfg.SessionTable, g.cfg.Table}})
	if err == nil || errors.Is(err, errUnfinished) { // Large tables must not delay every start.
		g.recorded = g.writeRecord(ctx, current) == nil
	}
}

func (g *Guard) repairRecord(ctx context.Context) error {
	return g.cfg.Reader.Paced(ctx, g.cfg.Reader.Timeout, 0, func(ctx context.Context) error {
		_, err := g.cfg.Reader.ReadFromAllReplicas(ctx, g.selectRecord(), nil)
		return err
	})
}

func (g *Guard) repairAndRecord(ctx context.Context, current Replicas) error {
	if g.progress == nil || !maps.Equal(g.progress.target, current) {
		g.progress = &repair{target: current, waitUntil: time.Now().Add(maxAgreementWait), tables: []string{g.cfg.SessionTable, g.cfg.Table}}
	}
	if err := g.repairTables(ctx, g.progress); err != nil {
		return err
	}
	if err := g.checkUnchanged(ctx, current); err != nil {
		g.progress = nil
		return err
	}
	if !g.newer {
		err := g.writeRecord(ctx, current)
		if err != nil && cqlclient.CauseOf(err) != cqlclient.CauseDenied { // An operator of jobs may not write it, and claims nothing.
			return fmt.Errorf("recording the replication: %w", cqlclient.Explain(err))
		}
		g.recorded = err == nil
	}
	g.progress = nil
	g.repaired = current
	return nil
}

// checkUnchanged fails if a repair may have read the replicas of a later change.
func (g *Guard) checkUnchanged(ctx context.Context, repaired Replicas) error {
	now, err := g.read(ctx, cqlclient.Route{})
	if err == nil && !maps.Equal(now.replicas, repaired) {
		return fmt.Errorf("the replication has changed to %v during the repair", now.replicas)
	}
	return err
}
