package cassandra

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/gocql/gocql"
)

// client sends statements over a gocql session and reads the answers. It keeps
// the promises that the driver does not:
//
//   - a conditional statement is sent once, whatever retry policy, idempotence or
//     speculation the session has
//   - a read is linearizable if it is meant to be: gocql ignores
//     SerialConsistency on a SELECT, so SERIAL goes into Consistency
//   - columns are found by name, and null is told from zero
//   - every call returns when its context ends. gocql itself blocks on a full
//     socket and on the preparation of a statement that another call began. What
//     it goes on with in the background ends by its own timeouts
//   - a panic of the driver, or of a marshaler given to it, is an error
type client struct {
	session *gocql.Session
	serial  gocql.SerialConsistency
	commit  gocql.Consistency

	// gocql failed to decode the response to a batch: one with whole rows, or one with primary keys only.
	rowsUndecodable, keysUndecodable atomic.Bool
}

// newClient returns a client whose conditional statements run at serial.
func newClient(session *gocql.Session, serial gocql.SerialConsistency) *client {
	c := &client{session: session, serial: serial, commit: gocql.Quorum}
	if serial == gocql.LocalSerial {
		c.commit = gocql.LocalQuorum
	}
	return c
}

// answer is what a statement returned.
type answer[R any] struct {
	applied bool // of a conditional statement
	rows    []R
	columns map[string]bool // that were returned
	host    string          // id of the coordinator, where it is told
}

// destinations says where the columns of a row go, by name. Each is a pointer to
// a pointer, which stays nil where the column is null.
type destinations[R any] func(*R) map[string]any

// change sends conditional statements, several as one batch, which the server
// applies together or not at all. They belong to one partition of one table.
func change[R any](ctx context.Context, c *client, r route, to destinations[R], stmts ...statement) (answer[R], error) {
	for _, s := range stmts {
		if err := s.checkTTL(); err != nil {
			return answer[R]{}, &notSentError{err}
		}
	}
	return send(ctx, r, func(ctx context.Context) (answer[R], error) {
		if len(stmts) == 1 {
			return collect(c.conditional(ctx, stmts[0]), to, true)
		}
		undecodable := &c.keysUndecodable
		if slices.ContainsFunc(stmts, func(s statement) bool { return s.returnsRows }) {
			undecodable = &c.rowsUndecodable
		}
		if undecodable.Load() {
			return collect(c.conditional(ctx, joinBatch(stmts)), to, true)
		}
		a, err := collectBatch(c.session, c.batch(ctx, stmts), to)
		if errors.Is(err, errUndecodable) {
			undecodable.Store(true)
		}
		return a, err
	})
}

// read sends a SELECT at the given level.
func read[R any](ctx context.Context, c *client, r route, level gocql.Consistency, to destinations[R], s statement) (answer[R], error) {
	return send(ctx, r, func(ctx context.Context) (answer[R], error) {
		q := c.session.Query(s.cql, s.args...).WithContext(ctx).
			Consistency(level).
			RetryPolicy(nil). // the caller decides, and knows what a stale answer costs
			PageSize(0).      // pages of a SERIAL read are not one snapshot
			NoSkipMetadata()
		a, err := collect(q.Iter(), to, false)
		if r.only != "" && tripOf(ctx).policy != nil {
			a.host = r.only // gocql invents host ids under DisableInitialHostLookup
		}
		return a, err
	})
}

func (c *client) conditional(ctx context.Context, s statement) *gocql.Iter {
	return c.session.Query(s.cql, s.args...).WithContext(ctx).
		Consistency(c.commit).
		SerialConsistency(c.serial).
		RetryPolicy(nil). // with one, gocql repeats a CAS and hides that the first was applied
		Idempotent(false).
		SetSpeculativeExecutionPolicy(&gocql.NonSpeculativeExecution{}).
		DefaultTimestamp(false). // the ballot is the timestamp
		NoSkipMetadata().        // the prepared metadata of a CAS has no columns
		Iter()
}

func (c *client) batch(ctx context.Context, stmts []statement) *gocql.Batch {
	b := c.session.NewBatch(gocql.UnloggedBatch).WithContext(ctx).
		SerialConsistency(c.serial).
		RetryPolicy(nil).
		SpeculativeExecutionPolicy(&gocql.NonSpeculativeExecution{}).
		DefaultTimestamp(false)
	b.Cons = c.commit
	for _, s := range stmts {
		b.Query(s.cql, s.args...)
	}
	return b
}

// send runs f under ctx and the route, and tells the host policy how the
// coordinator did: gocql itself hides from it a request that ran into the end of
// its context, which is how a frozen node shows.
func send[T any](ctx context.Context, r route, f func(context.Context) (T, error)) (T, error) {
	if ctx.Err() != nil {
		var none T
		return none, &notSentError{endOf(ctx)}
	}
	t := &trip{route: r}
	v, err := guard(context.WithValue(ctx, tripKey{}, t), f)
	t.report(err)
	return v, err
}

// endOf is the error of a context that has ended, with its cause.
func endOf(ctx context.Context) error {
	if cause := context.Cause(ctx); !errors.Is(cause, ctx.Err()) {
		return fmt.Errorf("%w: %w", ctx.Err(), cause)
	}
	return ctx.Err()
}

// guard returns when f does or when ctx ends.
func guard[T any](ctx context.Context, f func(context.Context) (T, error)) (T, error) {
	type outcome struct {
		v   T
		err error
	}
	done := make(chan outcome, 1)
	go func() {
		var o outcome
		defer func() {
			if p := recover(); p != nil {
				o.err = fmt.Errorf("%w: %v", errPanic, p)
			}
			done <- o
		}()
		o.v, o.err = f(ctx)
	}()
	ended := func(o outcome) (T, error) {
		if o.err != nil && o.err == ctx.Err() { // the driver leaves the cause out
			o.err = endOf(ctx)
		}
		return o.v, o.err
	}
	select {
	case o := <-done:
		return ended(o)
	case <-ctx.Done():
	}
	select {
	case o := <-done: // it came in the same moment: better than nothing
		return ended(o)
	default:
		var none T
		return none, endOf(ctx)
	}
}

const appliedColumn = "[applied]"

var errNoApplied = errors.New("the answer does not say whether the statement was applied")

// collect reads all rows of iter by column name.
func collect[R any](iter *gocql.Iter, to destinations[R], conditional bool) (answer[R], error) {
	a := answer[R]{columns: map[string]bool{}}
	if host := iter.Host(); host != nil {
		a.host = host.HostID()
	}
	columns := iter.Columns()
	slots := 0
	for _, c := range columns {
		a.columns[c.Name] = true
		if tuple, ok := c.TypeInfo.(gocql.TupleTypeInfo); ok {
			slots += len(tuple.Elems) // gocql wants one for each element, even to skip them
		} else {
			slots++
		}
	}
	for {
		var row R
		var applied *bool
		byName := to(&row)
		if conditional {
			byName[appliedColumn] = &applied
		}
		into := make([]any, slots)
		for i, c := range columns {
			if c.TypeInfo.Type() != gocql.TypeTuple {
				into[i] = byName[c.Name] // nil skips it
			}
		}
		if !iter.Scan(into...) {
			break
		}
		if conditional && applied == nil {
			return a, errNoApplied
		}
		a.applied = conditional && *applied
		a.rows = append(a.rows, row)
	}
	if err := iter.Close(); err != nil {
		return a, err
	}
	if conditional && len(a.rows) == 0 {
		return a, errNoApplied
	}
	return a, nil
}

// collectBatch sends a batch. gocql gives out its answer only with the first row
// scanned, into a map that it fills up with columns it was not asked for.
func collectBatch[R any](session *gocql.Session, b *gocql.Batch, to destinations[R]) (_ answer[R], err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", errUndecodable, p)
		}
	}()
	var first R
	applied, iter, err := session.MapExecuteBatchCAS(b, to(&first)) // panics when the scan fails
	if err != nil {
		return answer[R]{}, err
	}
	columns := make(map[string]bool)
	for _, c := range iter.Columns() {
		columns[c.Name] = true
	}
	if applied {
		return answer[R]{applied: true, columns: columns}, iter.Close()
	}
	rest, err := collect(iter, to, false)
	return answer[R]{rows: append([]R{first}, rest.rows...), columns: columns}, err
}

var (
	errPanic       = errors.New("the driver panicked")
	errUndecodable = errors.New("gocql cannot decode a column of the response")
)

// joinBatch turns a batch into one BEGIN BATCH statement. gocql decodes every column in the response to a gocql.Batch,
// and fails on vectors, custom types and some map keys. In the response to a query it can skip them.
func joinBatch(stmts []statement) (joined statement) {
	texts := make([]string, len(stmts))
	for i, s := range stmts {
		texts[i], joined.args = s.cql, append(joined.args, s.args...)
	}
	joined.cql = "BEGIN UNLOGGED BATCH " + strings.Join(texts, "; ") + "; APPLY BATCH"
	return joined
}

// awaitSchema waits until all nodes report the same schema version.
func (c *client) awaitSchema(ctx context.Context) error {
	_, err := guard(ctx, func(ctx context.Context) (struct{}, error) { return struct{}{}, c.session.AwaitSchemaAgreement(ctx) })
	return err
}

// maxIn is the longest IN list sent. It is the usual value of in_select_cartesian_product_fail_threshold.
const maxIn = 25

// inChunks calls read with consecutive chunks of keys, each short enough for an IN list. It halves the chunks if the
// server has a stricter guardrail.
func inChunks[K any](keys []K, read func([]K) error) error {
	for size := maxIn; len(keys) > 0; {
		n := min(size, len(keys))
		switch err := read(keys[:n]); {
		case err == nil:
			keys = keys[n:]
		case n > 1 && strings.Contains(err.Error(), "cartesian"):
			size = n / 2
		default:
			return err
		}
	}
	return nil
}
