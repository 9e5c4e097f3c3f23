package cassandra

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/base/clock"
	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// chooser walks through every sequence of choices, depth first.
type chooser struct {
	script, width []int
	at            int
}

func (c *chooser) choose(n int) int {
	if n < 2 {
		return 0
	}
	if c.at == len(c.script) {
		c.script, c.width = append(c.script, 0), append(c.width, n)
	}
	c.at++
	return c.script[c.at-1]
}

// next prepares the sequence after this one; false: there is none.
func (c *chooser) next() bool {
	c.at = 0
	for i := len(c.script) - 1; i >= 0; i-- {
		if c.script[i]++; c.script[i] < c.width[i] {
			return true
		}
		c.script, c.width = c.script[:i], c.width[:i]
	}
	return false
}

var errLost = errors.New("lost")

// partitionModel is one partition, and a network that loses and delays requests.
type partitionModel struct {
	*chooser
	sender   func() // the queue's sender, which the test runs once all calls are queued
	faults   int    // that may still happen
	cells    fenceState
	applied  map[string]int        // writes, and how often
	rows     map[string]gocql.UUID // operations that were recorded, and by which batch
	effects  map[string]int        // of operations
	sent     []item                // last
	known    map[string]bool       // writes whose fate the server has told
	late     []func()              // requests that have not arrived yet
	rival    []func()              // what the newer owner has yet to do
	observed bool                  // by a fence that lets everything through
	holds    func() bool           // whether a statement's own condition holds, when it has one
}

func newPartitionModel(c *chooser, faults int) *partitionModel {
	w := &partitionModel{chooser: c, faults: faults, applied: map[string]int{}, rows: map[string]gocql.UUID{}, effects: map[string]int{}, known: map[string]bool{}}
	w.holds = func() bool { return true }
	return w
}

// item is a write: its name, which begins with "if " when it has a condition of its
// own, and the id of its operation, if it has one.
type item struct{ name, id string }

func itemOf(name string) item {
	name, id, _ := strings.Cut(name, " #")
	return item{name, id}
}

// overtake lets the newer owner take over, and make these writes.
func (w *partitionModel) overtake(writes ...string) {
	w.rival = append(w.rival, func() { w.install(2, false); w.install(2, true) })
	for _, name := range writes {
		w.rival = append(w.rival, func() {
			w.count(2, w.cells.seq, cqlclient.OrZero(w.cells.seq)+1, randomID(), []item{itemOf(name)})
		})
	}
}

// meanwhile lets others act before a request of ours does.
func (w *partitionModel) meanwhile() {
	if len(w.rival) > 0 && w.choose(2) == 1 {
		w.rival[0]()
		w.rival = w.rival[1:]
	}
	if i := w.choose(1 + len(w.late)); i > 0 {
		f := w.late[i-1]
		w.late = append(append([]func(){}, w.late[:i-1]...), w.late[i:]...)
		f()
	}
}

// fate delivers a request, or not.
func (w *partitionModel) fate(do func() casResult) casResult {
	w.meanwhile()
	kind := 0
	if w.faults > 0 {
		kind = w.choose(4)
	}
	if kind > 0 {
		w.faults--
	}
	lost := casResult{outcome: ownership.Unknown, err: errLost}
	switch kind {
	case 1: // the request is lost
		return lost
	case 2: // the answer is
		do()
		return lost
	case 3: // it arrives later
		w.late = append(w.late, func() { do() })
		return lost
	}
	return do()
}

func (w *partitionModel) refuse(items ...item) casResult {
	r := casResult{outcome: ownership.NotApplied, state: fenceState{fence: w.cells.fence, seq: w.cells.seq}, found: operationStates{}}
	for _, it := range items {
		if batch, ok := w.rows[it.id]; ok {
			r.found[it.id] = operationState{batch: &batch}
		}
	}
	return r
}

func (w *partitionModel) install(token int64, first bool) casResult {
	switch {
	case first != (w.cells.fence == nil), !first && *w.cells.fence >= token:
		return w.refuse()
	case first:
		var zero int64
		w.cells.seq = &zero
	}
	w.cells.fence = &token
	return casResult{outcome: ownership.Applied}
}

func (w *partitionModel) count(token int64, last *int64, next int64, batch gocql.UUID, items []item) casResult {
	if w.cells.fence == nil || *w.cells.fence != token || (last == nil) != (w.cells.seq == nil) || last != nil && *last != *w.cells.seq {
		return w.refuse(items...)
	}
	for _, it := range items {
		_, done := w.rows[it.id]
		if done || strings.HasPrefix(it.name, "if ") && !w.holds() {
			return w.refuse(items...)
		}
	}
	w.cells.seq, w.cells.batch = &next, &batch
	for _, it := range items { // all pass that passed before: two of one id both take effect
		w.applied[it.name]++
		if it.id != "" {
			w.rows[it.id] = batch
			w.effects[it.id]++
		}
	}
	return casResult{outcome: ownership.Applied}
}

func (w *partitionModel) installToken(_ context.Context, token ownership.Token, first bool) casResult {
	return w.fate(func() casResult { return w.install(int64(token), first) })
}

func (w *partitionModel) advance(_ context.Context, token ownership.Token, last *int64, next int64, batch gocql.UUID, calls []*call) casResult {
	if last != nil {
		n := *last
		last = &n
	}
	var items []item // now: a late copy carries what was sent
	for _, c := range calls {
		items = append(items, itemOf(c.Value.stmts[0].CQL))
	}
	if len(calls) > 0 { // else what was sent last is given up
		w.sent = items
	}
	r := w.fate(func() casResult { return w.count(int64(token), last, next, batch, items) })
	for _, it := range w.sent {
		w.known[it.name] = w.known[it.name] || r.outcome == ownership.Applied && !w.observed
	}
	return r
}

func (w *partitionModel) readFence(context.Context) (fenceState, error) {
	w.meanwhile()
	if w.faults > 0 && w.choose(2) == 1 {
		w.faults--
		return fenceState{}, errLost
	}
	return w.cells, nil
}

func (w *partitionModel) readOperations(_ context.Context, rows []*operationRow) (operationStates, error) {
	w.meanwhile()
	if w.faults > 0 && w.choose(2) == 1 {
		w.faults--
		return nil, errLost
	}
	var items []item
	for _, r := range rows {
		items = append(items, item{id: r.key})
	}
	return w.refuse(items...).found, nil
}

// writer is one of token 1 on this world.
func (w *partitionModel) writer() *Writer {
	wr := &Writer{f: &Fence{cfg: FenceConfig{Retention: time.Hour}, clock: clock.System()}, stamp: fence.Stamp{Token: 1}, location: "here", partition: w}
	cfg := wr.queueConfig()
	cfg.Spawn = func(sender func()) bool { w.sender = sender; return true }
	wr.queue = groupcommit.New(cfg)
	return wr
}

// write lets a writer send calls of these names as its sender does, group by
// group, and tells the verdicts.
func (w *partitionModel) write(ctx context.Context, wr *Writer, told map[string]fence.Verdict, errs map[string]error, names ...string) {
	verdicts, failures := make([]fence.Verdict, len(names)), make([]error, len(names))
	for i, name := range names {
		c := &call{Value: write{stmts: []cqlclient.Statement{{CQL: name}}}, Size: groupcommit.Size{Rows: 1}, Alone: strings.HasPrefix(name, "if ")}
		if c.ID = itemOf(name).id; c.ID != "" {
			c.Value.op, c.Keys = &operationRow{key: c.ID}, []string{c.ID}
		}
		go func() { verdicts[i], failures[i] = wr.queue.Submit(ctx, c, nil) }()
		synctest.Wait()
	}
	w.sender()
	synctest.Wait()
	for i, name := range names {
		told[name], errs[name] = verdicts[i], failures[i]
	}
}

// deliver lets everything arrive that has not, and everybody act who has not.
func (w *partitionModel) deliver() {
	todo := append(w.late, w.rival...)
	if w.choose(2) == 1 {
		todo = append(w.rival, w.late...)
	}
	for _, f := range todo {
		f()
	}
}

// check compares what a writer was told with what happened in the end.
func (w *partitionModel) check(told map[string]fence.Verdict, errs map[string]error) error {
	for name, v := range told {
		it, err := itemOf(name), errs[name]
		n := w.applied[it.name]
		var stale *fence.StaleError
		switch {
		case (v == fence.Accepted || v == fence.Duplicate) != (err == nil),
			v == fence.Accepted && n != 1,
			v != fence.Accepted && v != fence.Unknown && n != 0,
			v == fence.Duplicate && w.effects[it.id] != 1,
			it.id != "" && w.effects[it.id] > 1,
			v == fence.Stale && !errors.As(err, &stale),
			stale != nil && stale.Applied == ownership.Applied && w.effects[it.id] != 1,
			v == fence.Unknown && (!errors.Is(err, ownership.ErrUnknown) || n > 1 || w.known[it.name]),
			v == fence.NotApplied && errors.Is(err, ownership.ErrUnknown),
			errors.Is(err, ErrRival) && !w.observed, errors.Is(err, ErrFenceGone): // there is none, and it is not
			return fmt.Errorf("%s: told %v (%w), applied %d times, the operation %d", name, v, err, n, w.effects[it.id])
		}
	}
	return nil
}

// The verdicts that the writers of a group get are true, and stay true. The test tries every order of a bounded number of
// lost requests, lost responses and late arrivals, while a newer owner takes over and writes at any moment. A write's name
// describes the write; see item.
func TestSettle(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, c := range []struct {
		name    string
		groups  [][]string
		faults  int
		rival   []string // its writes; nil: there is none
		done    []string // ids that were recorded before
		again   bool     // the token was installed before, by another writer
		observe bool
		reaches []fence.Verdict
		stale   []ownership.Outcome // what stale operations must be said to have been
		never   []fence.Verdict
	}{
		{name: "alone", groups: [][]string{{"a"}, {"b"}}, faults: 3, never: []fence.Verdict{fence.Stale, fence.Unknown}},
		{name: "overtaken", groups: [][]string{{"a"}, {"b"}}, faults: 2, rival: []string{}, reaches: []fence.Verdict{fence.Stale}},
		{name: "overtaken and written to", groups: [][]string{{"a"}}, faults: 3, rival: []string{"r1", "r2"},
			reaches: []fence.Verdict{fence.Stale, fence.Unknown}},
		{name: "conditions of its own", groups: [][]string{{"if a"}}, faults: 2, rival: []string{}, reaches: []fence.Verdict{fence.Stale, fence.NotApplied}},
		{name: "same token again", groups: [][]string{{"a"}}, faults: 2, rival: []string{}, again: true, reaches: []fence.Verdict{fence.Stale}},
		{name: "groups", groups: [][]string{{"a", "b"}, {"c", "d"}}, faults: 2, rival: []string{"r"}, reaches: []fence.Verdict{fence.Stale}},
		{name: "groups that are given up", groups: [][]string{{"a", "b", "c"}}, faults: 3},
		{name: "operations", groups: [][]string{{"a #1", "b", "c #2"}, {"again #1"}}, faults: 2, reaches: []fence.Verdict{fence.Duplicate},
			never: []fence.Verdict{fence.Unknown, fence.NotApplied, fence.Stale}},
		{name: "operations that were done before", groups: [][]string{{"a #1", "b", "c #2"}}, done: []string{"1"}, faults: 2,
			reaches: []fence.Verdict{fence.Duplicate}, never: []fence.Verdict{fence.Unknown, fence.NotApplied, fence.Stale}},
		{name: "an operation twice in a group", groups: [][]string{{"a #1", "twin #1", "b #2", "third #1"}}, faults: 2,
			reaches: []fence.Verdict{fence.Duplicate}, never: []fence.Verdict{fence.Unknown, fence.NotApplied, fence.Stale}},
		// The rows tell what its own cells do not any more: nothing is unknown.
		{name: "operations, overtaken and written to", groups: [][]string{{"a #1", "b"}}, faults: 3, rival: []string{"r1", "r2 #1"},
			reaches: []fence.Verdict{fence.Stale}, stale: []ownership.Outcome{ownership.Applied, ownership.NotApplied}, never: []fence.Verdict{fence.Unknown}},
		{name: "operations of the newer owner", groups: [][]string{{"a #1"}}, faults: 2, rival: []string{"r1 #1", "r2", "r3"},
			reaches: []fence.Verdict{fence.Stale}, stale: []ownership.Outcome{ownership.Applied, ownership.NotApplied}, never: []fence.Verdict{fence.Unknown}},
		// What a fence that only observes lets through takes effect once, too.
		{name: "observing", groups: [][]string{{"a", "b"}, {"c"}}, faults: 2, rival: []string{"r1"}, observe: true,
			never: []fence.Verdict{fence.NotApplied, fence.Stale}},
		{name: "observing operations", groups: [][]string{{"a #1", "b"}, {"c #1"}}, faults: 1, rival: []string{"r1", "r2"}, observe: true,
			reaches: []fence.Verdict{fence.Duplicate}, never: []fence.Verdict{fence.NotApplied, fence.Stale, fence.Unknown}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				// One goroutine in a world of its own: what the race detector could see, it
				// sees with a fault less, in a tenth of the time.
				exhaustive := !raceDetector || c.faults == 1
				if !exhaustive {
					c.faults--
				}
				var (
					all      chooser
					runs     int
					verdicts = map[fence.Verdict]int{}
					stale    = map[ownership.Outcome]int{}
				)
				for more := true; more; more = all.next() {
					runs++
					told, errs := map[string]fence.Verdict{}, map[string]error{}
					w := newPartitionModel(&all, c.faults)
					w.holds = func() bool { return w.choose(2) == 0 }
					for _, id := range c.done {
						w.rows[id], w.effects[id] = randomID(), 1
					}
					w.observed = c.observe
					if c.rival != nil {
						w.overtake(c.rival...)
					}
					if c.again { // a write of the earlier writer is under way
						w.install(1, true)
						zero := int64(0)
						w.late = append(w.late, func() { w.count(1, &zero, 1, randomID(), []item{{name: "earlier"}}) })
					}
					wr := w.writer()
					wr.f.cfg.Observe = c.observe
					ctx := t.Context()
					v, err := wr.takeOver(ctx)
					earlier := w.applied["earlier"]
					if v != fence.Accepted && v != fence.Stale {
						t.Fatalf("choices %v: taking over: %v, %v", all.script, v, err)
					}
					for _, group := range c.groups {
						if v != fence.Accepted {
							break
						}
						w.write(ctx, wr, told, errs, group...)
						for _, name := range group {
							verdicts[told[name]]++
							if s := (*fence.StaleError)(nil); errors.As(errs[name], &s) {
								stale[s.Applied]++
								if s.Applied == ownership.NotApplied && w.effects[itemOf(name).id] != 0 {
									t.Fatalf("choices %v: %s had taken effect, and was said not to have", all.script, name)
								}
							}
						}
					}
					w.deliver()
					if err := w.check(told, errs); err != nil {
						t.Fatalf("choices %v: %v", all.script, err)
					}
					if v == fence.Accepted && w.applied["earlier"] != earlier {
						t.Fatalf("choices %v: an earlier writer's batch was applied after the takeover", all.script)
					}
				}
				t.Logf("%d runs with up to %d faults, verdicts: %v, stale: %v", runs, c.faults, verdicts, stale)
				for _, v := range append(c.reaches, fence.Accepted) {
					if exhaustive && verdicts[v] == 0 {
						t.Errorf("no run reached %v", v)
					}
				}
				for _, v := range c.never {
					if verdicts[v] != 0 {
						t.Errorf("%d times %v", verdicts[v], v)
					}
				}
				for _, o := range c.stale {
					if exhaustive && stale[o] == 0 {
						t.Errorf("no run was told that a stale operation was %v", o)
					}
				}
			})
		})
	}
}

// A closed session can be asked nothing: what is unknown stays so, and no call
// waits for its context.
func TestClosedSessionEndsTheWriter(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		s.fail(cqlfake.Fault{Times: 1, Answer: cqlfake.NoAnswer})
		got := s.write(s.timeout(time.Second), put(1, "a"))
		s.want(got, fence.Unknown, context.DeadlineExceeded)
		s.session.Close()
		began := time.Now()
		if v, err := s.w.Settle(s.Context(), got.err); v != fence.Unknown || !errors.Is(err, gocql.ErrSessionClosed) {
			s.Errorf("settling: %v, %v", v, err)
		}
		s.want(s.write(s.Context(), put(1, "b")), fence.NotApplied, gocql.ErrSessionClosed)
		if _, err := s.f.TakeOverAs(s.Context(), fence.Stamp{Token: 9}, "a"); !errors.Is(err, gocql.ErrSessionClosed) {
			s.Errorf("taking over: %v", err)
		}
		if took := time.Since(began); took > time.Minute {
			s.Errorf("that took %v", took)
		}
	})
}

// What is edited by hand ends no process.
func TestSequenceSetToNull(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		s.fail(cqlfake.Fault{Times: 1, Answer: cqlfake.NoAnswer, Apply: true})
		got := s.write(s.timeout(time.Second), put(1, "a"))
		s.want(got, fence.Unknown, context.DeadlineExceeded)
		time.Sleep(time.Minute)
		execute(s.T, s.session, "UPDATE app.shelf SET fence_seq = null WHERE id = 'a'")
		if v, err := s.w.Settle(s.Context(), got.err); v != fence.Accepted {
			s.Errorf("settling: %v, %v", v, err)
		}
		s.want(s.write(s.Context(), put(1, "b")), fence.NotApplied, ErrRival)
	})
}
