//go:build linux

package safety_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

// fleet runs the workers of one shard set, one per shard, and records their operations. They also contend for one lock.
type fleet struct {
	t             *testing.T
	backend       string
	spec          workerSpec // of the newest worker
	workers       [shards]*child.Process
	ids           [shards]int
	lostResponses atomic.Int64
	files         [shards]string // the session files; see withoutFile
	endedSessions atomic.Int64

	mu    sync.Mutex
	ops   map[registerID][]operation
	turns turns
}

type registerID struct {
	shard  int
	method method
}

func newFleet(t *testing.T, backend string, spec workerSpec) *fleet {
	spec.Set, spec.Idle = newName(backend), *idle
	f := &fleet{t: t, backend: backend, spec: spec, ops: map[registerID][]operation{}}
	for i := range f.workers {
		if i != withoutFile {
			f.startSidecar(i)
		}
		f.start(i)
	}
	return f
}

func (f *fleet) start(i int) {
	f.spec.ID++
	f.spec.SessionFile = f.files[i]
	f.ids[i] = f.spec.ID
	f.workers[i] = child.Start(f.t, fmt.Sprint(f.backend, " worker ", f.spec.ID), workerVariable, f.spec, func(line []byte) {
		var r report
		if err := json.Unmarshal(line, &r); err != nil {
			f.t.Error(err)
		} else if r.LostResponse {
			f.lostResponses.Add(1)
		} else if r.Turn != nil {
			f.recordTurn(*r.Turn)
		} else {
			f.record(r.Operation)
		}
	})
}

// record adds a call, or replaces it with its result.
func (f *fleet) record(op operation) {
	f.mu.Lock()
	defer f.mu.Unlock()
	id := registerID{op.Shard, op.Method}
	if op.Return == 0 {
		f.ops[id] = append(f.ops[id], op)
		return
	}
	for i, call := range slices.Backward(f.ops[id]) {
		if call.Granted == op.Granted && call.Call == op.Call {
			f.ops[id][i] = op
			return
		}
	}
}

func (f *fleet) recordTurn(t turn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.turns.record(t)
}

// awaitTurns waits until every worker, except those that are down, has held the lock.
func (f *fleet) awaitTurns(since int64, down ...int) {
	f.t.Helper()
	testutil.Await(f.t, patience, func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		for i, id := range f.ids {
			if !slices.Contains(down, i) && len(f.turns.since(since, id)) == 0 {
				return fmt.Errorf("%s: worker %d does not get the lock", f.backend, id)
			}
		}
		return nil
	})
}

// awaitHolding returns at the start of a long turn of worker i.
func (f *fleet) awaitHolding(i int) {
	f.t.Helper()
	since := now()
	f.workers[i].Tell(takeLongTurn)
	testutil.Await(f.t, patience, func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		if !slices.ContainsFunc(f.turns.since(since, f.ids[i]), func(t turn) bool { return t.Long }) {
			return fmt.Errorf("%s: worker %d does not get the lock", f.backend, f.ids[i])
		}
		return nil
	})
}

// awaitProgressWithout waits until the other workers have taken over the shard of worker i, and each has held the lock.
func (f *fleet) awaitProgressWithout(i int) {
	f.t.Helper()
	since := now()
	f.awaitProgress(1)
	f.awaitTurns(since, i)
}

// awaitProgress waits until an owner has written and read every register, and at least n workers took part.
func (f *fleet) awaitProgress(n int) {
	f.t.Helper()
	since := now()
	testutil.Await(f.t, patience, func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		active := map[int]bool{}
		for s := range shards {
			for _, m := range []method{fenced, journaled} {
				done := map[action]bool{}
				for _, op := range slices.Backward(f.ops[registerID{s, m}]) {
					if op.Call < since {
						break
					}
					if op.Held && op.Verdict == fence.Accepted {
						done[op.Action], active[op.Worker] = true, true
					}
				}
				if !done[read] || !done[write] {
					return fmt.Errorf("%s: the %s register of shard %d makes no progress", f.backend, m, s)
				}
			}
		}
		if len(active) < n {
			return fmt.Errorf("%s: of workers %v, only %v own a shard", f.backend, f.ids, slices.Sorted(maps.Keys(active)))
		}
		return nil
	})
}

// check verifies the history. The workers must have exited.
func (f *fleet) check() {
	t, controlFailed := f.t, false
	testutil.Figure(t, "%s: %d tenures of the contended lock checked", f.backend, len(f.turns))
	if err := f.turns.check(); err != nil {
		t.Errorf("%s: %v", f.backend, err)
	}
	for s := range shards {
		controlFailed = controlFailed || porcupine.CheckOperationsTimeout(model, history(f.ops[registerID{s, unfenced}]), patience) == porcupine.Illegal
	}
	if !controlFailed {
		t.Errorf("%s: the checker did not reject the unfenced control", f.backend)
	}
	for _, m := range []method{fenced, journaled} {
		total, writes, tenures := 0, map[fence.Verdict]int{}, map[int64]bool{}
		for s := range shards {
			ops, name := f.ops[registerID{s, m}], fmt.Sprintf("%s-%s-%d", f.backend, m, s)
			if err := checkTokens(ops); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			h := history(ops)
			total += len(h)
			if err := checkLinearizable(os.TempDir(), name, h); err != nil {
				t.Error(err)
			}
			for _, op := range ops {
				if tenures[op.Granted] = true; op.Action == write {
					writes[op.Verdict]++
				}
			}
		}
		testutil.Figure(t, "%s, %s: %d operations checked, %d tenures, writes %v", f.backend, m, total, len(tenures), writes)
		if writes[fence.Stale] == 0 {
			t.Errorf("%s, %s: no stale write was refused", f.backend, m)
		}
	}
}
