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
	"github.com/tenure-go/tenure/ownership/fence"
)

// fleet runs the workers of one shard set, one per shard, and records their operations.
type fleet struct {
	t             *testing.T
	backend       string
	spec          workerSpec // of the newest worker
	workers       [shards]*child.Process
	ids           [shards]int
	lostResponses atomic.Int64

	mu  sync.Mutex
	ops map[registerID][]operation
}

type registerID struct {
	shard  int
	method method
}

func newFleet(t *testing.T, backend string, spec workerSpec) *fleet {
	spec.Set, spec.Idle = newName(backend), *idle
	f := &fleet{t: t, backend: backend, spec: spec, ops: map[registerID][]operation{}}
	for i := range f.workers {
		f.start(i)
	}
	return f
}

func (f *fleet) start(i int) {
	f.spec.ID++
	f.ids[i] = f.spec.ID
	f.workers[i] = child.Start(f.t, fmt.Sprint(f.backend, " worker ", f.spec.ID), workerVariable, f.spec, func(line []byte) {
		var r report
		if err := json.Unmarshal(line, &r); err != nil {
			f.t.Error(err)
		} else if r.LostResponse {
			f.lostResponses.Add(1)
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

// awaitProgress waits until an owner has written and read every register, and at least n workers took part.
func (f *fleet) awaitProgress(n int) {
	f.t.Helper()
	since := now()
	await(f.t, func() error {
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
		figure(t, "%s, %s: %d operations checked, %d tenures, writes %v", f.backend, m, total, len(tenures), writes)
		if writes[fence.Stale] == 0 {
			t.Errorf("%s, %s: no stale write was refused", f.backend, m)
		}
	}
}
