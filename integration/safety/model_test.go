//go:build linux

package safety_test

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/anishathalye/porcupine"
	"golang.org/x/sys/unix"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

type action string

const (
	takeOver action = "take over"
	write    action = "write"
	read     action = "read"
)

// operation is one call on a register. A worker reports it before the call with the verdict Unknown, and again afterwards.
type operation struct {
	Worker, Shard int
	Method        method
	Action        action
	Token         ownership.Token
	Granted       int64 // when the worker first saw the tenure, which identifies it
	Value         int64
	Verdict       fence.Verdict
	Call, Return  int64
	Held          bool // the tenure was still Held after Return
}

// now reads a clock that all processes share.
func now() int64 {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts) // fails only for an unknown clock
	return ts.Nano()
}

type registerState struct {
	token ownership.Token
	value int64
}

// model specifies a fenced register. Its input is an operation.
var model = porcupine.Model{
	Init: func() any { return registerState{} },
	Step: func(state, input, _ any) (bool, any) {
		s, op := state.(registerState), input.(operation)
		switch {
		case op.Action == read:
			return op.Value == s.value, s
		case op.Verdict == fence.Stale:
			return op.Token < s.token, s
		case op.Action == takeOver && op.Token >= s.token:
			return true, registerState{op.Token, s.value}
		case op.Action == write && op.Token == s.token:
			return true, registerState{s.token, op.Value}
		}
		return op.Verdict == fence.Unknown, s
	},
	DescribeOperation: func(input, _ any) string {
		op := input.(operation)
		return fmt.Sprintf("token %d: %s %d: %v", op.Token, op.Action, op.Value, op.Verdict)
	},
}

// history converts one register's operations for porcupine.
func history(ops []operation) (h []porcupine.Operation) {
	clients := map[int64]int{}
	for _, op := range ops {
		switch {
		case op.Verdict == fence.NotApplied: // omitted, so that reading its value is a violation
			continue
		case op.Action == read && op.Verdict != fence.Accepted:
			continue
		case op.Action == read && op.Method == journaled && !op.Held: // a journal promises current reads only to the owner
			continue
		case op.Verdict == fence.Unknown: // can take effect at any later time, including after all other operations
			op.Return = math.MaxInt64 / 2
		}
		if _, ok := clients[op.Granted]; !ok {
			clients[op.Granted] = len(clients)
		}
		h = append(h, porcupine.Operation{ClientId: clients[op.Granted], Input: op, Call: op.Call, Return: op.Return})
	}
	return h
}

// checkTokens verifies that one shard's tenures were Held one after the other, with strictly increasing tokens.
func checkTokens(ops []operation) error {
	var last operation
	for _, op := range slices.SortedFunc(slices.Values(ops), func(a, b operation) int { return cmp.Compare(a.Return, b.Return) }) {
		if !op.Held {
			continue
		}
		if op.Granted != last.Granted && op.Token <= last.Token {
			return fmt.Errorf("two tenures overlap, or the token did not increase:\n%+v\n%+v", last, op)
		}
		last = op
	}
	return nil
}

func TestModel(t *testing.T) {
	op := func(a action, token ownership.Token, value int64, v fence.Verdict) operation {
		return operation{Action: a, Token: token, Value: value, Verdict: v}
	}
	sees := func(value int64) operation { return op(read, 1, value, fence.Accepted) }
	next := op(takeOver, 2, 0, fence.Accepted)
	for name, c := range map[string]struct {
		legal bool
		ops   []operation
	}{
		"stale write refused":          {true, []operation{next, op(write, 1, 7, fence.Stale), sees(0)}},
		"stale write accepted":         {false, []operation{next, op(write, 1, 7, fence.Accepted)}},
		"stale takeover accepted":      {false, []operation{next, op(takeOver, 1, 0, fence.Accepted)}},
		"owner refused":                {false, []operation{op(write, 1, 7, fence.Stale)}},
		"accepted write lost":          {false, []operation{op(write, 1, 7, fence.Accepted), next, sees(0)}},
		"refused write visible":        {false, []operation{op(write, 1, 7, fence.NotApplied), sees(7)}},
		"unknown write never applied":  {true, []operation{op(write, 1, 7, fence.Unknown), sees(0)}},
		"unknown write applied late":   {true, []operation{op(write, 1, 7, fence.Unknown), sees(0), sees(7)}},
		"unknown write after takeover": {false, []operation{op(write, 1, 7, fence.Unknown), next, sees(0), sees(7)}},
	} {
		ops := append([]operation{op(takeOver, 1, 0, fence.Accepted)}, c.ops...)
		for i := range ops {
			ops[i].Call, ops[i].Return = int64(2*i), int64(2*i+1)
		}
		if got := porcupine.CheckOperations(model, history(ops)); got != c.legal {
			t.Errorf("%s: linearizable = %v, want %v", name, got, c.legal)
		}
	}
	if checkTokens([]operation{{Token: 1, Granted: 1, Held: true}, {Token: 1, Granted: 2, Held: true}}) == nil {
		t.Error("a repeated token was not detected")
	}
}
