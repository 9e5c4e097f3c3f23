package cassandra

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

var (
	// ErrCondition says that a condition of the caller's own statements did not
	// hold; the fence did.
	ErrCondition = errors.New("a condition of the statements does not hold; read again, and decide anew")
	// ErrRival says that somebody else writes to the partition under the same
	// token. The writer is of no use any more: take over again.
	ErrRival = errors.New("somebody else writes under the same token; take over again, and share one Writer")
	// ErrFenceGone says that the fence of the partition was taken down: by
	// TRUNCATE, by a deletion of the partition past the fence, by a restored
	// backup. Take over again.
	ErrFenceGone = errors.New("the fence of the partition is gone; take over again")
)

// Writer writes to one partition under one token. A [Fence] gives it out when it
// has taken the partition over. Use one Writer for each partition and token.
//
// It is for many goroutines at once: the more of them write at the same time, the
// more writes share one round of the server's. A writer that is alone does not
// wait for others.
type Writer struct {
	f      *Fence
	stamp  fence.Stamp
	tenure *ownership.Tenure // nil: only the stamp is known
	where  string            // for errors
	route  route
	key    []marshaled // the values of the partition key
	p      partition

	mu       sync.Mutex
	queue    []*call            // not sent yet, in order
	entrants []*entrant         // that wait for room, in order
	rows     int                // of what is queued or under way
	bytes    int                // of that
	interest int                // callers that wait for something
	sending  bool               // there is a sender
	cancel   context.CancelFunc // of what the sender does
	cause    error              // of the trouble that it has with it
	broken   error              // why the writer is of no use any more
	want     int                // calls that are worth waiting for
	until    time.Time          // no longer than this
	nudge    chan struct{}      // holds one: there may be enough

	// The sender's.
	under   ownership.Token // that batches go under: the stamp's, except where the fence only observes
	seq     int64           // number of the last write
	retries retrier
	pending *pending // the group whose outcome is unknown
}

// partition is the fence's view of one partition. Every change is sent once.
type partition interface {
	// raise installs the token over a lower one, or, with first, where there is none.
	raise(ctx context.Context, token ownership.Token, first bool) reply
	// advance counts the sequence up under the token, together with what the calls
	// do, if the fence is at token and last. A last of nil is null.
	advance(ctx context.Context, token ownership.Token, last *int64, next int64, batch gocql.UUID, calls []*call) reply
	// look reads the fence, linearizably.
	look(ctx context.Context) (cells, error)
	// lookRecords reads the rows of operations, linearizably.
	lookRecords(ctx context.Context, rows []*record) (records, error)
}

// cells are the columns of a fence; nil is null.
type cells struct {
	fence, seq *int64
	batch      *gocql.UUID
}

func (c *cells) destinations() map[string]any {
	return map[string]any{FenceColumn: &c.fence, FenceSeqColumn: &c.seq, FenceBatchColumn: &c.batch}
}

func (c cells) token() ownership.Token { return ownership.Token(orZero(c.fence)) }

// reply is the answer to a change: the outcome, and, when it is NotApplied
// without an error, what the fence was, and which operations of the calls were
// recorded. A refusal need not tell the batch.
type reply struct {
	outcome ownership.Outcome
	now     cells
	found   records
	err     error
}

// TakeOver makes the tenure's process the only one that can write to the
// partition: it installs the token there, also where the partition has no rows
// yet. Read what writes are to be based on after that, by [Writer.Query]: until
// then the old owner's writes still land.
// key are the values of the partition key, in the order of its columns.
//
// The writer refuses locally, before anything is sent, when the tenure is not
// held. The error is a *[fence.StaleError] if a higher token is installed.
func (f *Fence) TakeOver(ctx context.Context, t *ownership.Tenure, key ...any) (*Writer, error) {
	if t == nil {
		return nil, ownership.Invalid("tenure", "nil", "must not be nil", "use TakeOverAs for a stamp alone")
	}
	return f.takeOver(ctx, fence.StampOf(t), t, key)
}

// TakeOverAs does so under a stamp that came from elsewhere, such as another
// process or a message. Nothing but the fence then stops a write that comes late.
func (f *Fence) TakeOverAs(ctx context.Context, stamp fence.Stamp, key ...any) (*Writer, error) {
	return f.takeOver(ctx, stamp, nil, key)
}

func (f *Fence) takeOver(ctx context.Context, stamp fence.Stamp, t *ownership.Tenure, key []any) (*Writer, error) {
	v, r, err := f.partition(key)
	if err = errors.Join(stamp.Validate(), err, checkContext(ctx)); err != nil {
		return nil, fmt.Errorf("taking over a partition of %s: %w", f.name(), err)
	}
	w := &Writer{
		f: f, stamp: stamp, tenure: t, where: fmt.Sprintf("%s partition %s", f.name(), show(key)), route: r,
		p: &served{f: f, key: v, route: r}, nudge: make(chan struct{}, 1),
	}
	for i := range f.table.Partition {
		w.key = append(w.key, v[keyParam(i)].(marshaled))
	}
	verdict, err := w.takeOver(ctx)
	f.report(stamp, verdict, err)
	if err == nil && w.under > stamp.Token {
		f.observed(stamp, fence.Stale, fmt.Errorf("taking over %s: %w", w.where, w.stale(w.under, ownership.Unknown)))
	}
	if err != nil {
		return nil, fmt.Errorf("taking over %s: %w", w.where, err)
	}
	return w, nil
}

var errNilContext = ownership.Invalid("ctx", "nil", "must not be nil", "pass context.Background() if there is no other")

func checkContext(ctx context.Context) error {
	if ctx == nil {
		return errNilContext
	}
	return nil
}

// show writes a partition key for people.
func show(key []any) string {
	parts := make([]string, len(key))
	for i, k := range key {
		parts[i] = short(k)
	}
	return "(" + strings.Join(parts, ", ") + ")"
}

// short is the head of a value's text. A precision for %v would fill up numbers.
func short(v any) string { return fmt.Sprintf("%.60s", fmt.Sprint(v)) }

// Stamp returns the stamp that the writer writes under.
func (w *Writer) Stamp() fence.Stamp { return w.stamp }

// Write applies the statements and counts the partition's fence up, in one atomic
// step, if the writer's token is still the highest. All must be of the writer's
// partition. They may have conditions of their own.
//
// Calls that come at the same time are applied together, in one such step, except
// where they touch the same row: those take effect one after the other, in the
// order in which they came. To be put together, statements must bind the values of
// the whole primary key, by plain ? markers, and have no IF: others are sent one
// call at a time. Each caller has a verdict of its own, and none is refused
// because of another's statements.
//
// The statements of one call are not one after the other: they have one timestamp.
// Of two values for one cell the greater one stays, and a deletion wins against what
// the same call writes to its rows. Where that is sure to lose something, because a
// row is deleted and written to, or inserted twice by one text, the call is refused.
//
// The error is nil if and only if the verdict is Accepted. Stale comes with a
// *[fence.StaleError]: stop. NotApplied says that nothing was changed and nothing
// will be: with [ErrCondition], [ErrRival], [ErrFenceGone], an
// [ownership.NotHeldError], the end of ctx before anything was sent, or the error
// of a server or driver. Unknown, an [ownership.ErrUnknown], says that ctx ended
// before the outcome was known: the statements may have been applied, or may yet
// be. [Writer.Settle] finds out; no later write is sent before that is known. It is
// unknown for good where a newer owner has written before anybody asked: the error is
// [fence.ErrStale], too. Only the id of an operation tells then; see [Writer.Do].
//
// Where writes come faster than the server takes them, calls wait for room in the
// queue ([MaxQueuedRows], [MaxQueuedBytes]), in order, until ctx ends.
func (w *Writer) Write(ctx context.Context, stmts ...Statement) (fence.Verdict, error) {
	return w.tell(w.write(ctx, nil, stmts))
}

func (w *Writer) write(ctx context.Context, id *string, stmts []Statement) (fence.Verdict, error) {
	if err := checkContext(ctx); err != nil {
		return fence.NotApplied, err
	}
	if err := w.refusal(); err != nil {
		return brokenVerdict(err), err
	}
	if err := w.held(); err != nil {
		return fence.NotApplied, err // without a look at the server
	}
	if ctx.Err() != nil {
		return fence.NotApplied, endOf(ctx)
	}
	bind := func() (*call, error) {
		c, err := w.newCall(ctx, id, stmts)
		if err := w.notHeld(); err != nil {
			c.would = &judgement{fence.NotApplied, err}
		}
		return c, err
	}
	c, err := bind()
	if err != nil {
		return fence.NotApplied, err
	}
	return w.submit(ctx, c, bind)
}

// Settle returns the verdict of a write whose verdict was Unknown, by the error
// that came with it. If it is not known yet it is found out, which ends with ctx.
// The statements may be sent again meanwhile, while the tenure is held, which
// never applies them twice; after a few tries it is made sure instead that they
// are not applied. What is unknown for good stays so.
func (w *Writer) Settle(ctx context.Context, err error) (fence.Verdict, error) {
	if err := checkContext(ctx); err != nil {
		return fence.Unknown, fmt.Errorf("%w: %w", ownership.ErrUnknown, err)
	}
	var u *unsettledError
	if !errors.As(err, &u) || u.w != w {
		return fence.Unknown, fmt.Errorf("%w: %w", ownership.ErrUnknown, ownership.Invalid("error", fmt.Sprintf("%.200v", err),
			"must be one that this writer gave along with Unknown", "there is nothing to settle otherwise"))
	}
	w.mu.Lock()
	if u.call.state != over {
		u.call.waiters++
		w.interest++
		w.start()
	}
	w.mu.Unlock()
	return w.tell(w.await(ctx, context.Background(), u.call))
}

// unsettledError is that of a caller who does not know the verdict.
type unsettledError struct {
	w    *Writer
	call *call
	err  error
}

func (e *unsettledError) Error() string { return e.err.Error() }
func (e *unsettledError) Unwrap() error { return e.err }

// tell completes an error, and lets the hooks know.
func (w *Writer) tell(v fence.Verdict, err error) (fence.Verdict, error) {
	if err != nil {
		err = fmt.Errorf("writing to %s: %w", w.where, err)
	}
	w.f.report(w.stamp, v, err)
	return v, err
}

// Query returns a query that reads linearizably, on the way that the writer's own
// requests take. Read one partition: that is not checked, and a read of several is
// not linearizable. The caller executes it; it ends with ctx as far as gocql sees to
// that. The execution of what is no SELECT is an [ownership.ErrInvalid], and nothing
// is sent: a write past the fence would not be stopped by it.
func (w *Writer) Query(ctx context.Context, cql string, args ...any) *gocql.Query {
	cql, err := cqlcheck.Select(cql)
	err = errors.Join(checkContext(ctx), err)
	q := w.f.session.Query(cql, args...)
	if ctx == nil {
		ctx = context.Background()
	}
	if err != nil {
		q = w.f.session.Bind("SELECT key FROM system.local", func(*gocql.QueryInfo) ([]any, error) { return nil, err })
	}
	return q.WithContext(context.WithValue(ctx, tripKey{}, &trip{route: w.route, users: true})).
		Consistency(gocql.Consistency(w.f.serial)).
		RetryPolicy(&gocql.SimpleRetryPolicy{NumRetries: tries - 1}). // the session's policy could downgrade the consistency
		PageSize(0).                                                  // pages are not one snapshot
		NoSkipMetadata()                                              // what was told of the columns when it was prepared is wrong after an ALTER TABLE
}

// served is a partition on a real server.
type served struct {
	f     *Fence
	key   values
	route route
}

// with returns the values of the key and more.
func (s *served) with(more values) values {
	v := values{}
	for _, m := range []values{s.key, more} {
		for k, x := range m {
			v[k] = x
		}
	}
	return v
}

func (s *served) raise(ctx context.Context, token ownership.Token, first bool) reply {
	t := s.f.texts.raise
	if first {
		t = s.f.texts.found
	}
	return s.change(ctx, t.bind(s.with(values{FenceColumn: int64(token), "above": int64(token)})))
}

func (s *served) advance(ctx context.Context, token ownership.Token, last *int64, next int64, batch gocql.UUID, calls []*call) reply {
	guard := s.f.texts.advance.bind(s.with(values{
		FenceBatchColumn: batch, "next": next, "expected": int64(token), "last": last,
	}))
	stmts := []statement{guard}
	for _, c := range calls {
		if c.op != nil {
			v := s.with(values{OpTokenColumn: int64(token), OpBatchColumn: batch, ttlParam: int(s.f.cfg.Retention / time.Second)})
			for i, x := range c.op.row {
				v[rowParam(i)] = x
			}
			record := s.f.texts.record.bind(v)
			record.returnsRows = true
			stmts = append(stmts, record)
		}
		stmts = append(stmts, c.stmts...)
	}
	return s.change(ctx, stmts...)
}

func (s *served) change(ctx context.Context, stmts ...statement) reply {
	try, cancel := context.WithTimeout(ctx, s.f.cfg.RequestTimeout)
	defer cancel()
	a, err := change(try, s.f.client, s.route, s.f.destinations, stmts...)
	r := reply{outcome: ownership.NotApplied, err: s.diagnose(ctx, s.f.explain(ctx, err))}
	switch {
	case err != nil:
		r.outcome = classify(err)
	case a.applied:
		r.outcome = ownership.Applied
	case len(a.rows) > 0:
		r.now, r.found = a.rows[0].cells, records{} // the fence is static: every row has it
		for _, row := range a.rows {
			r.found.add(row)
		}
	}
	return r
}

func (s *served) look(ctx context.Context) (cells, error) {
	rows, err := s.read(ctx, gocql.Consistency(s.f.serial), s.f.texts.look.bind(s.key))
	if err != nil || len(rows) == 0 {
		return cells{}, s.diagnose(ctx, err)
	}
	return rows[0].cells, nil
}

func (s *served) read(ctx context.Context, level gocql.Consistency, stmt statement) ([]fenceRow, error) {
	try, cancel := context.WithTimeout(ctx, s.f.cfg.RequestTimeout)
	defer cancel()
	a, err := read(try, s.f.client, s.route, level, s.f.destinations, stmt)
	return a.rows, s.f.explain(ctx, err)
}

// diagnose looks for tombstones behind a replica failure. Paxos gives the reason as UNKNOWN, but a plain read names it.
func (s *served) diagnose(ctx context.Context, err error) error {
	if causeOf(err) == causeServerFailure {
		if _, plain := s.read(ctx, s.f.commit, s.f.texts.look.bind(s.key)); causeOf(plain) == causeTombstones {
			return plain
		}
	}
	return err
}
