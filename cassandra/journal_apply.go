package cassandra

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/journalentry"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
)

const (
	// maxJournalRequests limits the plain writes in flight for all writers of a Journal.
	maxJournalRequests = 128
	// maxRequestBytes limits a single-partition batch. The server's batch size thresholds do not apply to those.
	maxRequestBytes = 32 << 10
	// maxReplicaFailures is the number of unexplained failures after which a statement is reported as blocking. Retries continue.
	maxReplicaFailures = 10
	// applyWindow is how long an entry may be applied after it was last known to be the newest. Without the limit, an owner
	// that wakes from a long pause could rewrite a row whose later tombstone has been purged.
	applyWindow = time.Minute
)

// BlockedError reports a committed entry that cannot be applied, for example because a table was dropped or a permission
// revoked after the commit. The journal accepts no write or takeover until the cause is repaired or [JournalAdmin.Discard] is
// called. The entry's other statements have been applied, unless the entry cannot be decoded.
type BlockedError struct {
	Journal   string // the journal's name
	Entry     int64  // the entry's id
	Statement string // the refused statement; empty if the entry cannot be decoded
	Err       error
}

// An entry is replayed, marked and discarded with its own timestamp, so this guardrail refuses all three for an old one.
const (
	minTimestampGuardrail = "minimum_timestamp_fail_threshold"
	minTimestampRemedy    = "raise or unset " + minTimestampGuardrail + ", or take a blocked journal over once as a superuser"
)

func (e *BlockedError) Error() string {
	cause := fmt.Sprint(e.Err)
	remedy := cqlerror.BlockedRemedy + "JournalAdmin.Discard"
	if strings.Contains(cause, "Guardrail minimum_timestamp violated") {
		remedy = minTimestampRemedy
	}
	return fmt.Sprintf("journal %.60q is blocked by entry %d, statement %.200q: %s; %s", e.Journal, e.Entry, e.Statement, cqlvalue.Truncate(cause), remedy)
}

func (e *BlockedError) Unwrap() error { return e.Err }

// applier applies the entries of one journal, as its owner or for a scan.
type applier struct {
	j      *Journal
	name   string
	route  cqlclient.Route
	binder *binder.Binder
}

func (a applier) blocked(entry int64, statement string, err error) error {
	return &BlockedError{Journal: a.name, Entry: entry, Statement: statement, Err: err}
}

// publish stores a BlockedError for [JournalAdmin.Status] if it can, and returns it.
func (w *JournalWriter) publish(ctx context.Context, entry int64, blocked error) error {
	_ = w.j.send(ctx, w.log.route, cqlclient.Statement{CQL: w.j.texts.setRefused, Args: []any{entry, entry, []byte(blocked.Error()), w.name}})
	return blocked
}

// pendingEntry is an entry that is not marked as applied yet.
type pendingEntry struct {
	id         int64
	stored     journalentry.Entry
	calls      []*call
	checkpoint *string
	inPaxos    bool // the transaction stores the entry's bytes
	lastErr    atomic.Pointer[error]

	requests    []*applyRequest // not yet acknowledged
	byPartition map[targetPartition]*applyRequest
	invalid     error          // why a statement has no request
	schema      cqlclient.UUID // the version that the requests are encoded for
	verified    verifiedSchema // zero for a replay, and after a failure
	validUntil  time.Time      // see applyWindow
}

type targetPartition struct {
	table binder.TableName
	key   string
}

// applyRequest is one plain write. Its statements have their own timestamps, so requests can be sent in any order.
type applyRequest struct {
	target     targetPartition // its key is empty if the partition is unknown
	route      cqlclient.Route
	stmts      []cqlclient.Statement
	bytes      int
	serverSize int // see binder.Bound.ServerSize
	load       int // set only for a large statement; see binder.Expansion
	err        error
	failures   int // attempts that a replica failed without giving a reason
}

// add appends a mutation to the request for its partition.
func (e *pendingEntry) add(m mutation, timestamp int64) {
	if m.Expansion.Load > maxSharedLoad {
		e.addLarge(m, timestamp)
		return
	}
	key := m.routingKey()
	size := max(m.size(), m.Expansion.PartitionBytes)
	partition := targetPartition{m.Target.TableName, string(key)}
	r := e.byPartition[partition]
	if r == nil || key == nil || r.bytes+size > maxRequestBytes {
		if key == nil { // any key spreads the requests over the coordinators
			key = fmt.Append(nil, timestamp)
		}
		if e.byPartition == nil {
			e.byPartition = map[targetPartition]*applyRequest{}
		}
		r = &applyRequest{target: partition, route: cqlclient.Route{Keyspace: m.Target.Keyspace, Key: key}}
		e.requests, e.byPartition[partition] = append(e.requests, r), r
	}
	r.stmts = append(r.stmts, m.at(timestamp))
	r.bytes += size
	r.serverSize += m.ServerSize()
}

// apply writes an entry to the tables and marks it as applied.
func (w *JournalWriter) apply(ctx context.Context, e *pendingEntry) error {
	return w.log.retry(ctx, func(ctx context.Context) error {
		err := w.applyOnce(ctx, e)
		if _, isBlocked := errors.AsType[*BlockedError](err); isBlocked {
			return w.publish(ctx, e.id, err)
		}
		return err
	})
}

// applyOnce makes one attempt to write an entry to the tables and to mark it.
func (a applier) applyOnce(ctx context.Context, e *pendingEntry) error {
	err := a.writeAndMark(ctx, e)
	if err != nil && ctx.Err() == nil {
		e.lastErr.Store(&err)
		e.validUntil = time.Time{} // a new owner or an operator may complete the entry
		e.verified = verifiedSchema{}
	}
	return err
}

func (a applier) writeAndMark(ctx context.Context, e *pendingEntry) error {
	if now := a.j.log.clock.Now(); !now.Before(e.validUntil) {
		// No later entry exists while this one is unmarked, whoever owns the journal now.
		state, err := a.j.readHead(ctx, a.name)
		if err != nil || state.applied >= e.id {
			return err
		}
		e.validUntil = now.Add(applyWindow)
	}
	if !e.verified.isFresh(a.j.log.clock.Now()) {
		if err := a.followSchema(ctx, e); err != nil {
			return err
		}
	}
	a.sendBatched(ctx, e)
	for again := true; again; again = e.keepFailed() {
		a.sendAll(ctx, e.validUntil, e.requests)
	}
	for _, r := range e.requests {
		if !refusedByServer(r.err) && r.failures < maxReplicaFailures {
			e.halveTimedOut()
			return fmt.Errorf("applying entry %d, statement %.200q: %w", e.id, r.stmts[0].CQL, cqlclient.Explain(r.err))
		}
	}
	switch {
	case len(e.requests) > 0:
		if now, err := a.binder.Refresh(ctx); err == nil && now.Version() != e.schema {
			return fmt.Errorf("applying entry %d: the schema has changed since its commit", e.id)
		}
		return a.blocked(e.id, e.requests[0].stmts[0].CQL, e.requests[0].err)
	case e.invalid != nil:
		return e.invalid
	}
	return cqlclient.Explain(a.j.markApplied(ctx, a.name, e.id))
}

func refusedByServer(err error) bool {
	switch cqlclient.CauseOf(err) {
	case cqlclient.CauseStatement, cqlclient.CauseDenied, cqlclient.CauseMissingTable, cqlclient.CauseUnknownName:
		return true
	}
	return false
}

// keepFailed drops the acknowledged requests. It splits each refused batch into its statements, and reports whether it did.
func (e *pendingEntry) keepFailed() (split bool) {
	var failed []*applyRequest
	for _, r := range e.requests {
		if len(r.stmts) > 1 && (refusedByServer(r.err) || cqlclient.CauseOf(r.err) == cqlclient.CauseServerFailure) {
			for i := range r.stmts {
				failed, split = append(failed, &applyRequest{route: r.route, stmts: r.stmts[i : i+1]}), true
			}
		} else if r.err != nil {
			failed = append(failed, r)
		}
	}
	e.requests = failed
	return split
}

// halveTimedOut splits each batch or large statement that the replicas have not written in time, for the next attempt. A request that
// the coordinator has not answered stays whole: it may only be slow, and more requests would make it slower.
func (e *pendingEntry) halveTimedOut() {
	for _, r := range e.requests {
		if !cqlclient.IsServerTimeout(r.err) {
			continue
		}
		if r.load > maxSharedLoad {
			r.stmts = binder.Halve(r.stmts[0])
			r.load /= len(r.stmts)
		}
		if half := len(r.stmts) / 2; half > 0 {
			e.requests = append(e.requests, &applyRequest{route: r.route, stmts: r.stmts[half:], load: r.load, err: r.err})
			r.stmts = r.stmts[:half]
		}
	}
}

// sendAll makes one attempt at each request, concurrently.
func (a applier) sendAll(ctx context.Context, deadline time.Time, requests []*applyRequest) {
	var senders sync.WaitGroup
	var next atomic.Int64
	for range min(len(requests), maxJournalRequests) {
		senders.Go(func() {
			for i := next.Add(1); i <= int64(len(requests)); i = next.Add(1) {
				r := requests[i-1]
				r.route.Probe = a.route.Probe
				if r.err = a.j.sendBefore(ctx, deadline, r); cqlclient.CauseOf(r.err) == cqlclient.CauseServerFailure {
					r.failures++
				}
			}
		})
	}
	senders.Wait()
}

var errApplyWindow = errors.New("the entry has been in progress for over a minute")

func (j *Journal) sendBefore(ctx context.Context, deadline time.Time, r *applyRequest) error {
	select {
	case j.inFlight <- struct{}{}:
		defer func() { <-j.inFlight }()
	case <-ctx.Done():
		return cqlclient.ContextError(ctx)
	}
	checkWindow := func() error {
		if !j.log.clock.Now().Before(deadline) {
			return errApplyWindow
		}
		return nil
	}
	return j.sendIf(ctx, checkWindow, r.route, r.stmts, r.load)
}
