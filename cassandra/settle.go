package cassandra

import (
	"context"
	"fmt"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/lease"
)

// The rules that this file follows. TestSettle runs it against every order of
// lost requests, lost answers and late arrivals:
//
//  1. The sequence of a partition only grows, by one with every write, under
//     whatever token. So of all batches that expect n at most one is applied, and
//     its id stays readable until the next one is.
//  2. A batch carries the token, so none under a lower token is applied once a
//     higher one is installed.
//  3. What was sent and not answered may still arrive, so it is not settled by a
//     read that does not show it. It is settled when its id is read, or when the
//     sequence has moved on without it: then its condition never holds again.
//     Moving the sequence on with nothing in the batch is therefore how a write
//     is given up.

// pending is a group whose outcome is unknown.
type pending struct {
	calls []*call
	last  int64 // the sequence that it expects
	batch gocql.UUID
	sent  int
	first time.Time // by the fence's clock: when it was sent for the first time
	cause error     // of the last failure
	found records   // rows of operations that refused a copy
	// giveUp: do not send it again, but move the sequence on, as the batch void.
	giveUp bool
	void   gocql.UUID
}

// maxSends is how often a group is sent before it is given up.
const maxSends = 3

// takeOver installs the token and reads where the sequence stands.
func (w *Writer) takeOver(ctx context.Context) (verdict fence.Verdict, _ error) {
	var (
		retries retrier
		first   bool  // there is no fence yet
		unsure  error // of a copy that may have installed the token, or may yet
	)
	w.under = w.stamp.Token
	defer func() {
		switch {
		case unsure == nil:
		case verdict == fence.Accepted:
			w.reportUnknown(opTakeOver, nil, ownership.Applied)
		case verdict == fence.Stale:
			w.reportUnknown(opTakeOver, nil, ownership.NotApplied)
		}
	}()
	// Nothing that happens after such a copy makes it "not applied".
	fail := func(err error) (fence.Verdict, error) {
		if unsure != nil {
			return fence.Unknown, unknown(unsure, err)
		}
		return fence.NotApplied, err
	}
	if ctx.Err() != nil {
		return fence.NotApplied, endOf(ctx)
	}
	for {
		if err := w.held(); err != nil {
			return fail(err)
		}
		r := w.p.raise(ctx, w.stamp.Token, first)
		switch {
		case r.outcome == ownership.Applied && first:
			w.seq = 0
			return fence.Accepted, nil
		case r.outcome == ownership.Applied:
			return w.readSequence(ctx, false)
		case r.outcome == ownership.NotApplied && r.err == nil:
			switch now := r.now.token(); {
			case r.now.fence == nil:
				first = true
			case now > w.stamp.Token && w.f.cfg.Observe:
				w.under = now
				return w.readSequence(ctx, false)
			case now > w.stamp.Token:
				return fence.Stale, w.stale(now, ownership.Unknown)
			case now == w.stamp.Token:
				return w.readSequence(ctx, true)
			default: // lower, or another form of none: the next try looks again
				first = false
			}
			continue
		}
		if r.outcome == ownership.Unknown {
			if unsure == nil {
				w.reportUnknown(opTakeOver, r.err, ownership.Unknown)
			}
			unsure = r.err
		}
		if err := w.awaitRetry(ctx, &retries, r.err); err != nil {
			return fail(err)
		}
	}
}

// readSequence finds out where the sequence stands under our token. With again,
// the token may have been installed before, by an earlier writer of this process:
// what that one has under way is then shut out, by moving the sequence on. The
// token is installed, so no failure from here on is "not applied".
func (w *Writer) readSequence(ctx context.Context, again bool) (fence.Verdict, error) {
	var retries retrier
	batch := newBatch()
	for {
		now, err := w.p.look(ctx)
		if err == nil {
			switch {
			case now.fence == nil || now.token() < w.under:
				return fence.Unknown, unknown(nil, ErrFenceGone)
			case now.token() > w.under && w.f.cfg.Observe:
				w.under, again = now.token(), false
				continue
			case now.token() > w.under:
				return fence.Stale, w.stale(now.token(), ownership.Unknown)
			case now.seq != nil && (!again || now.batch != nil && *now.batch == batch):
				w.seq = *now.seq
				return fence.Accepted, nil
			}
			var next int64
			if now.seq != nil {
				next = *now.seq + 1
			}
			r := w.p.advance(ctx, w.under, now.seq, next, batch, nil)
			if r.outcome == ownership.Applied {
				w.seq = next
				return fence.Accepted, nil
			}
			err = r.err
		}
		if err := w.awaitRetry(ctx, &retries, err); err != nil {
			return fence.Unknown, unknown(nil, err)
		}
	}
}

// commit sends calls as one group. What they ask of the fence and of each other
// was looked at before.
func (w *Writer) commit(ctx context.Context, calls []*call) {
	if err := w.refusal(); err != nil {
		w.finish(calls, brokenVerdict(err), err)
		return
	}
	if err := w.held(); err != nil {
		w.finish(calls, fence.NotApplied, err)
		return
	}
	if calls = w.seal(calls); len(calls) == 0 {
		return
	}
	p := &pending{calls: calls, last: w.seq, batch: newBatch(), sent: 1, first: w.f.now(), void: newBatch()}
	began := time.Now()
	r := w.p.advance(ctx, w.under, &p.last, p.last+1, p.batch, calls)
	w.expect(len(calls), time.Since(began))
	switch {
	case r.outcome == ownership.Applied:
		w.accepted(p)
	case r.outcome == ownership.NotApplied && r.err != nil:
		w.failed(ctx, p, r.err)
	case r.outcome == ownership.NotApplied:
		w.refused(ctx, p, r)
	default:
		w.reportUnknown(opWrite, r.err, ownership.Unknown)
		w.pending, p.cause = p, r.err
		w.trouble(r.err)
		w.settle(ctx)
	}
}

// accepted ends a group that was applied.
func (w *Writer) accepted(p *pending) {
	w.seq, w.retries = p.last+1, retrier{}
	w.trouble(nil)
	if w.under > w.stamp.Token {
		w.would(p.calls, fence.Stale, w.stale(w.under, ownership.Unknown))
	}
	w.finish(p.calls, fence.Accepted, nil)
}

// refused judges a batch that was sent once and refused. The batch's id comes
// before the rows of operations, which it may have written itself; and a higher
// token before them, too: stale wins over duplicate.
func (w *Writer) refused(ctx context.Context, p *pending, r reply) {
	switch token := r.now.token(); {
	case r.now.batch != nil && *r.now.batch == p.batch:
		w.accepted(p)
	case token > w.under:
		w.endStale(ctx, p, r.now, r.found)
	case r.now.fence == nil || token < w.under:
		w.endRefused(ctx, p, ErrFenceGone, r.now)
	case r.now.seq == nil || *r.now.seq != w.seq:
		w.endRefused(ctx, p, ErrRival, r.now)
	default:
		w.refusedCalls(p, r.found)
	}
}

// refusedCalls deals with a group that was not applied although the fence let it
// through: what was done before is a duplicate, and the others are sent again.
func (w *Writer) refusedCalls(p *pending, found records) {
	var duplicate, none, rest []*call
	for _, c := range p.calls {
		switch r, ok := found.of(c); {
		case !ok:
			rest = append(rest, c)
		case r.batch == nil:
			none = append(none, c)
		default:
			duplicate = append(duplicate, c)
		}
	}
	switch {
	case len(rest) < len(p.calls):
		w.requeue(rest, 0)
	case len(rest) > 1: // not by what was looked at before; so find out who
		w.requeue(rest, (len(rest)+1)/2)
	default:
		w.finish(rest, fence.NotApplied, ErrCondition)
	}
	w.finish(duplicate, fence.Duplicate, nil)
	w.finish(none, fence.NotApplied, errNoOperation)
}

// of returns the row of a call's operation.
func (r records) of(c *call) (recorded, bool) {
	if c.op == nil {
		return recorded{}, false
	}
	row, ok := r[c.op.key]
	return row, ok
}

// settle finds out what became of the pending group, until ctx ends.
func (w *Writer) settle(ctx context.Context) {
	var retries retrier
	for {
		now, err := w.p.look(ctx)
		unreadable := err != nil || w.pending.giveUp
		if err == nil {
			f := w.judge(now)
			if f == open {
				// An answer counts at once: a newer owner may cover up what it tells of.
				err = w.again(ctx, &now)
				f = w.judge(now)
			}
			if f != open && w.conclude(ctx, f, now) {
				w.pending = nil
				w.trouble(nil)
				return
			}
		}
		if unreadable && !retries.allow(err) {
			w.breakWith(w.pending, fence.Unknown, err)
			w.pending = nil
			return
		}
		if err != nil {
			w.trouble(err)
		}
		if !w.backOff(ctx, &retries, err) {
			return
		}
	}
}

// fate is what became of a group.
type fate uint8

const (
	open     fate = iota // it may yet arrive
	applied              // once
	voided               // nothing of it was applied, and nothing will be
	missed               // neither, for others have the partition
	covered              // others have written since, and only rows can tell
	vanished             // with its fence; nothing can tell
)

// judge decides by what a linearizable read shows of the fence.
func (w *Writer) judge(now cells) fate {
	p := w.pending
	var seq int64 = -1
	if now.seq != nil {
		seq = *now.seq
	}
	token := now.token()
	switch {
	case now.batch != nil && *now.batch == p.batch:
		return applied
	case now.fence == nil || token < w.under || seq < p.last:
		return vanished
	case seq == p.last && token == w.under:
		return open
	case seq > p.last+1:
		return covered
	case token == w.under && now.batch != nil && *now.batch == p.void:
		return voided
	}
	return missed // seq is last, or one further by another batch
}

// conclude ends the pending group, by the rows of its operations where they are
// needed. It reports whether it could.
func (w *Writer) conclude(ctx context.Context, f fate, now cells) bool {
	p := w.pending
	switch f {
	case applied:
		w.landed(ctx, p, now)
		return true
	case voided:
		w.reportUnknown(opWrite, nil, ownership.NotApplied)
		w.seq = p.last + 1
		if len(p.found) > 0 {
			w.refusedCalls(p, p.found)
		} else {
			w.failed(ctx, p, p.cause)
		}
		return true
	case vanished:
		w.coveredUp(ctx, p, ErrFenceGone, now)
		return true
	}
	var found records
	higher := now.token() > w.under
	if rows := recordKeys(p.calls); len(rows) > 0 && (f == covered || higher) {
		var err error
		if found, err = w.p.lookRecords(ctx, rows); err != nil && f == covered {
			w.trouble(err)
			return false
		}
	}
	outcome := ownership.NotApplied
	if f == covered {
		outcome = p.byRecords(found, w.f.now().Sub(p.first) <= w.f.cfg.Retention/2)
	}
	if outcome == ownership.NotApplied {
		w.reportUnknown(opWrite, nil, outcome)
	}
	switch {
	case outcome == ownership.Applied:
		w.landed(ctx, p, now)
	case outcome == ownership.Unknown && higher:
		w.coveredUp(ctx, p, w.stale(now.token(), ownership.Unknown), now)
	case outcome == ownership.Unknown:
		w.coveredUp(ctx, p, ErrRival, now)
	case higher:
		w.endStale(ctx, p, now, found)
	default:
		w.endRefused(ctx, p, ErrRival, now)
	}
	return true
}

// landed ends a group that was applied before others came, if they did.
func (w *Writer) landed(ctx context.Context, p *pending, now cells) {
	w.reportUnknown(opWrite, nil, ownership.Applied)
	w.accepted(p)
	switch {
	case now.token() == w.under && orZero(now.seq) == w.seq: // nobody did
	case w.f.cfg.Observe:
		w.follow(ctx, now)
	case now.token() > w.under:
		w.setBroken(w.stale(now.token(), ownership.Unknown))
	default:
		w.setBroken(ErrRival)
	}
}

// byRecords says by the rows of its operations whether a group was applied that
// can not be any more: it would have written all of them, in one step. Without
// operations, or when their rows may have expired since, which is when they are not
// surely kept, nobody can tell.
func (p *pending) byRecords(found records, kept bool) ownership.Outcome {
	ids := false
	for _, c := range p.calls {
		ids = ids || c.op != nil
		if r, ok := found.of(c); ok && r.batch != nil && *r.batch == p.batch {
			return ownership.Applied
		}
	}
	if !ids || !kept {
		return ownership.Unknown
	}
	return ownership.NotApplied
}

// again sends the pending group once more, or gives it up. If that is applied, now is
// what the fence is then; what else came of it shows in the next look.
func (w *Writer) again(ctx context.Context, now *cells) error {
	p := w.pending
	if err := w.held(); err != nil && !p.giveUp {
		p.giveUp, p.cause = true, err // no new effects from a tenure that is over or in doubt
	}
	p.giveUp = p.giveUp || p.sent >= maxSends
	calls, batch := p.calls, p.batch
	if p.giveUp {
		calls, batch = nil, p.void
	}
	p.sent++
	next := p.last + 1
	r := w.p.advance(ctx, w.under, &p.last, next, batch, calls)
	switch {
	case r.outcome == ownership.Applied:
		now.seq, now.batch = &next, &batch
	case r.err != nil && !p.giveUp:
		p.cause = r.err
		p.giveUp = permanent(r.err)
	case r.outcome == ownership.NotApplied && r.err == nil && !p.giveUp && r.now.token() == w.under && orZero(r.now.seq) == p.last:
		// Refused by a condition of its own, which may not have held when the first
		// copy was sent, or may hold when that arrives. So it is for an operation that
		// was done before: its row may expire.
		p.cause, p.giveUp, p.found = ErrCondition, true, r.found
	}
	return r.err
}

// stale is the refusal of the writer's token; had: whether what it came with had
// been applied before.
func (w *Writer) stale(current ownership.Token, had ownership.Outcome) error {
	return &fence.StaleError{Resource: w.where, Token: w.stamp.Token, Current: current, Applied: had,
		// A token is granted when the one before is over, and ours is not.
		Ahead: w.tenure != nil && w.tenure.Ensure(0) == nil}
}

// unknown is the error of an outcome that was not found out in time.
func unknown(cause, ended error) error {
	return fmt.Errorf("%w: %w", ownership.ErrUnknown, withCause(ended, cause))
}

// newBatch returns the id of a batch.
func newBatch() gocql.UUID { return gocql.UUID(lease.NewID()) }
