package sink

import (
	"context"
	"fmt"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/usercode"
	"github.com/tenure-go/tenure/ownership"
)

// store commits statements together with a position, under one tenure. It is for one goroutine.
//
//  1. The token is installed before the position is read, so no older write can arrive after that read.
//  2. Statements and the position after them commit atomically. A record is either committed in full or delivered again.
//  3. An unknown outcome is resolved before the next commit, or else by the next takeover.
type store interface {
	fmt.Stringer
	position() position
	commit(ctx context.Context, to position, stmts ...cassandra.Statement) error
	// Merge returns the statements of the first n writes that can commit together. The error is that of the next write.
	Merge(ctx context.Context, writes ...[]cassandra.Statement) (stmts []cassandra.Statement, n int, err error)
	Query(ctx context.Context, cql string, args ...any) *gocql.Query
}

// applier turns records into commits on one store.
type applier struct {
	s      *runner
	store  store
	tenure *ownership.Tenure
	state  stateCache
}

func (s *runner) newApplier(to store, t *ownership.Tenure, key []any) *applier {
	return &applier{s: s, store: to, tenure: t, state: &singleState{s: s, state: State{Key: key, Tenure: t, store: to}}}
}

// write is a writeFunc.
func (a *applier) write(ctx context.Context, records []*kgo.Record, end position) error {
	// after returns the position once the first n of the remaining records are done.
	after := func(n int) position {
		if n == len(records) {
			return end
		}
		return end.before(records[n].Offset)
	}
	// The window restarts small after a rejection, or each bad record would cost a pass over all the remaining ones.
	for window := len(records); len(records) > 0; {
		next := records[:min(window, len(records))]
		apply, err := a.state.load(ctx, next)
		if err != nil {
			return err
		}
		writes, cause := statements(apply, next)
		done, err := a.commitAll(ctx, writes, after)
		records = records[done:]
		switch {
		case causedByRecord(err):
			cause = err
		case err != nil:
			return err
		case cause == nil:
			window *= 4
			continue
		case ctx.Err() != nil || isTransient(cause):
			return fmt.Errorf("applying the record at offset %d: %w", records[0].Offset, cause)
		}
		// The state in memory may include records that were not written, and lacks what Reject writes.
		a.state.invalidate()
		window = 4
		commit := func(stmts []cassandra.Statement) error { return a.store.commit(ctx, after(1), stmts...) }
		if err := a.s.reject(a.tenure, records[0], cause, commit); err != nil {
			return err
		}
		records = records[1:]
	}
	return nil
}

// statements calls Apply until it fails. The error is that of the record after the returned writes.
func statements(apply Apply, records []*kgo.Record) (writes [][]cassandra.Statement, err error) {
	err = usercode.Call(func() error {
		for _, r := range records {
			stmts, err := apply(r)
			if err != nil {
				return err
			}
			writes = append(writes, stmts)
		}
		return nil
	})
	return writes, err
}

// commitAll commits writes in as few steps as possible and returns how many are done. It bisects a refused step, so an
// error that a record causes is that of the next write.
func (a *applier) commitAll(ctx context.Context, writes [][]cassandra.Statement, after func(n int) position) (done int, err error) {
	for limit := len(writes); done < len(writes); {
		stmts, n, err := a.store.Merge(ctx, writes[done:min(done+limit, len(writes))]...)
		if n == 0 {
			return done, err
		}
		switch err := a.store.commit(ctx, after(done+n), stmts...); {
		case err == nil:
			done += n
			a.tenure.Progress()
		case causedByRecord(err) && n > 1:
			limit = n / 2
		default:
			return done, err
		}
	}
	return done, nil
}
