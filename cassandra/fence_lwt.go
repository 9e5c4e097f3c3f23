package cassandra

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/scylladb/gocqlx/v2/qb"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
)

// A fenced table has the static columns fence, fence_seq and fence_batch. They hold the highest token, a sequence number
// and the id of the last batch. A takeover installs its token before anything is read.
//
// Each commit is one conditional batch on one partition. It has the callers' statements, and this update:
//
//	SET fence_seq = n+1, fence_batch = id IF fence = T AND fence_seq = n AND fence_batch != id
//
// Package cqlcheck refuses a caller's statement that could change these columns.

// fenceStatements read and write the fence columns.
type fenceStatements struct {
	raiseToken, initToken, advance, recordOperation cqlclient.Template
	selectFence, returnFence                        cqlclient.Template // see readFence
}

func newFenceStatements(table string, keys, clustering []string, p probe) fenceStatements {
	record := qb.Insert(table)
	for i, k := range keys {
		record.NamedColumn(cqlclient.Quote(k), keyParam(i))
	}
	for i, k := range clustering {
		record.NamedColumn(cqlclient.Quote(k), rowParam(i))
	}
	where := make([]qb.Cmp, len(keys))
	for i, k := range keys {
		where[i] = qb.EqNamed(cqlclient.Quote(k), keyParam(i))
	}
	build := func(update *qb.UpdateBuilder) cqlclient.Template { return cqlclient.Build(p.addTo(update, clustering)) }
	// USING TTL 0 overrides default_time_to_live, which would erase the fence.
	return fenceStatements{
		// The sequence number survives a takeover, so that the previous owner can still resolve its last write.
		raiseToken: build(qb.Update(table).TTL(0).Set(cqlname.FenceColumn).Where(where...).If(qb.LtNamed(cqlname.FenceColumn, "above"))),
		// fence < ? is false for null, so the first takeover needs its own statement.
		initToken: build(qb.Update(table).TTL(0).Set(cqlname.FenceColumn).SetLit(cqlname.FenceSeqColumn, "0").Where(where...).If(qb.EqLit(cqlname.FenceColumn, "null"))),
		// The last condition makes a refusal return the batch id. It is the writer's own if a proxy has delivered the batch twice.
		advance: build(qb.Update(table).TTL(0).SetNamed(cqlname.FenceSeqColumn, "next").Set(cqlname.FenceBatchColumn).Where(where...).
			If(qb.EqNamed(cqlname.FenceColumn, "expected"), qb.EqNamed(cqlname.FenceSeqColumn, "last"), qb.Ne(cqlname.FenceBatchColumn))),
		recordOperation: cqlclient.Build(record.Columns(opTokenColumn, opBatchColumn).Unique().TTLNamed(cqlclient.TTLParam)),
		selectFence:     cqlclient.Build(qb.Select(table).Columns(cqlname.FenceColumn, cqlname.FenceSeqColumn, cqlname.FenceBatchColumn).Where(where...).Limit(1)),
		// No token is negative. A refusal returns the columns of the conditions.
		returnFence: build(qb.Update(table).SetLit(cqlname.FenceColumn, "-1").Where(where...).
			If(qb.EqLit(cqlname.FenceColumn, "-1"), qb.EqLit(cqlname.FenceSeqColumn, "-1"), qb.EqLit(cqlname.FenceBatchColumn, "null"))),
	}
}

func keyParam(i int) string { return fmt.Sprintf("key_%d", i) }

func rowParam(i int) string { return fmt.Sprintf("row_%d", i) }

// partition is the fence's storage for one partition. No method retries.
type partition interface {
	// installToken replaces a lower token or, if first is set, a missing one.
	installToken(ctx context.Context, token ownership.Token, first bool) casResult
	// advance applies the calls and sets the sequence number to next, if the fence holds token and last (nil for null).
	advance(ctx context.Context, token ownership.Token, last *int64, next int64, batch cqlclient.UUID, calls []*call) casResult
	// readFence reads the fence columns linearizably.
	readFence(ctx context.Context) (fenceState, error)
	// readOperations reads operation rows linearizably.
	readOperations(ctx context.Context, rows []*operationRow) (operationStates, error)
}

// fenceState holds the fence columns; nil is null.
type fenceState struct {
	fence, seq *int64
	batch      *cqlclient.UUID
}

func (c *fenceState) destinations() map[string]any {
	return map[string]any{cqlname.FenceColumn: &c.fence, cqlname.FenceSeqColumn: &c.seq, cqlname.FenceBatchColumn: &c.batch}
}

func (c fenceState) token() ownership.Token { return ownership.Token(cqlclient.OrZero(c.fence)) }

// casResult is the result of a conditional write. If a condition failed, outcome is NotApplied, err is nil, and
// state and found hold what the server returned. That may omit the batch id.
type casResult struct {
	outcome ownership.Outcome
	state   fenceState
	found   operationStates
	err     error
	empty   bool // installToken was applied to a journal without a state
}

// lwtPartition implements partition with lightweight transactions.
type lwtPartition struct {
	f     *Fence
	table *atomic.Pointer[fencedTable] // the writer's
	key   cqlclient.Values
	route cqlclient.Route
}

// withKey adds the partition key and the probe's clustering key to more.
func (s *lwtPartition) withKey(more cqlclient.Values) cqlclient.Values {
	maps.Copy(more, s.key)
	maps.Copy(more, s.table.Load().probe)
	return more
}

func (s *lwtPartition) installToken(ctx context.Context, token ownership.Token, first bool) casResult {
	route := s.route
	route.ColumnsExist = true
	if first && s.f.journal != nil {
		r := s.installInEmptyJournal(ctx, route, token)
		hasState := r.outcome == ownership.NotApplied && r.err == nil && r.state.fence == nil
		if !hasState {
			return r
		}
	}
	t := s.table.Load().stmts.raiseToken
	if first {
		t = s.table.Load().stmts.initToken
	}
	return s.cas(ctx, route, t.Bind(s.withKey(cqlclient.Values{cqlname.FenceColumn: int64(token), "above": int64(token)})))
}

// installInEmptyJournal installs the first token only if the journal has no state, which then needs no read. A missing fence alone
// does not prove that: a partition delete leaves the cells with later timestamps, and an operator can delete the fence alone.
func (s *lwtPartition) installInEmptyJournal(ctx context.Context, route cqlclient.Route, token ownership.Token) casResult {
	name := s.key[keyParam(0)]
	r := s.cas(ctx, route,
		cqlclient.Statement{CQL: s.f.journal.initToken, Args: []any{int64(token), name}},
		cqlclient.Statement{CQL: s.f.journal.initSequence, Args: []any{name}})
	r.empty = r.outcome == ownership.Applied
	return r
}

func (s *lwtPartition) advance(ctx context.Context, token ownership.Token, last *int64, next int64, batch cqlclient.UUID, calls []*call) casResult {
	guard := s.table.Load().stmts.advance
	if slices.ContainsFunc(calls, testsExistence) {
		guard = s.table.Load().advanceWithoutProbe
	}
	stmts := []cqlclient.Statement{guard.Bind(s.withKey(cqlclient.Values{
		cqlname.FenceBatchColumn: batch, "next": next, "expected": int64(token), "last": last,
	}))}
	for _, c := range calls {
		if c.Value.op != nil {
			v := s.withKey(cqlclient.Values{opTokenColumn: int64(token), opBatchColumn: batch, cqlclient.TTLParam: int(s.f.cfg.Retention / time.Second)})
			for i, x := range c.Value.op.row {
				v[rowParam(i)] = x
			}
			record := s.table.Load().stmts.recordOperation.Bind(v)
			record.ReturnsRows = true
			stmts = append(stmts, record)
		}
		stmts = append(stmts, c.Value.stmts...)
	}
	return s.cas(ctx, s.route, stmts...)
}

func (s *lwtPartition) cas(ctx context.Context, route cqlclient.Route, stmts ...cqlclient.Statement) casResult {
	var a cqlclient.Result[fenceRow]
	timeout := cqlclient.BatchTimeout(s.f.cfg.RequestTimeout, stmts)
	err := s.f.client.Paced(ctx, timeout, cqlclient.Size(stmts), func(ctx context.Context) (err error) {
		a, err = cqlclient.CAS(ctx, s.f.client, route, s.destinations, stmts...)
		return err
	})
	r := casResult{outcome: ownership.NotApplied, err: s.diagnose(ctx, s.f.explain(ctx, err))}
	switch {
	case err != nil:
		r.outcome = cqlclient.OutcomeOf(err)
	case a.Applied:
		r.outcome = ownership.Applied
	case len(a.Rows) > 0:
		r.state, r.found = a.Rows[0].fenceState, operationStates{} // every row carries the static columns
		for _, row := range a.Rows {
			r.found.add(row)
		}
	}
	return r
}

func (s *lwtPartition) readFence(ctx context.Context) (fenceState, error) {
	t := s.table.Load()
	if t.probe != nil {
		r := s.cas(ctx, s.route, t.stmts.returnFence.Bind(s.withKey(cqlclient.Values{})))
		return r.state, r.err
	}
	rows, err := s.read(ctx, s.f.client.Serial(), t.stmts.selectFence.Bind(s.key))
	if err != nil || len(rows) == 0 {
		return fenceState{}, s.diagnose(ctx, err)
	}
	return rows[0].fenceState, nil
}

func (s *lwtPartition) read(ctx context.Context, level cqlclient.Consistency, stmt cqlclient.Statement) ([]fenceRow, error) {
	var a cqlclient.Result[fenceRow]
	err := s.f.client.Paced(ctx, s.f.cfg.RequestTimeout, 0, func(ctx context.Context) (err error) {
		a, err = cqlclient.Read(ctx, s.f.client, s.route, level, s.destinations, stmt)
		return err
	})
	return a.Rows, s.f.explain(ctx, err)
}

// diagnose looks for tombstones behind a replica failure. Paxos gives the reason as UNKNOWN, but a plain read names it.
// With a probe, only that read would meet the tombstones.
func (s *lwtPartition) diagnose(ctx context.Context, err error) error {
	if t := s.table.Load(); t.probe == nil && cqlclient.CauseOf(err) == cqlclient.CauseServerFailure {
		if _, plain := s.read(ctx, s.f.client.Quorum, t.stmts.selectFence.Bind(s.key)); cqlclient.CauseOf(plain) == cqlclient.CauseTombstones {
			return plain
		}
	}
	return err
}

// fenceRow holds the columns of a row that the fence reads.
type fenceRow struct {
	fenceState
	row []cqlclient.Raw // the clustering key; null in the static row
	operationState
}

func (s *lwtPartition) destinations(r *fenceRow) map[string]any {
	to := r.fenceState.destinations()
	clustering := s.table.Load().Clustering
	r.row = make([]cqlclient.Raw, len(clustering))
	for i, c := range clustering {
		to[c] = &r.row[i]
	}
	if s.f.cfg.Retention > 0 {
		to[opTokenColumn], to[opBatchColumn] = &r.operationState.token, &r.operationState.batch
	}
	return to
}
