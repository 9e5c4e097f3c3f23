package worker

import (
	"context"
	"fmt"
	"iter"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/kafka/internal/state"
	"github.com/tenure-go/tenure/kafka/internal/timers"
	"github.com/tenure-go/tenure/ownership"
)

// State is the engine of kafka.State, which has the documentation of the exported methods. The zero value belongs to no partition, so its
// writes are never committed.
type State struct {
	buffer state.Buffer
	p      *Partition  // nil in the zero value
	ended  atomic.Bool // The call has returned.
}

type stateKey struct{}

// stateContext is context.WithValue with the State in the same allocation.
type stateContext struct {
	context.Context
	state State
}

func (c *stateContext) Value(key any) any {
	if key == (stateKey{}) {
		return &c.state
	}
	return c.Context.Value(key)
}

// StateOf implements kafka.StateOf.
func StateOf(ctx context.Context) *State {
	if ctx == nil {
		return nil
	}
	s, _ := ctx.Value(stateKey{}).(*State)
	return s
}

var errNilState = fmt.Errorf("%w: %w", blame.ErrRetry,
	ownership.Invalid("kafka.State", "nil", "must come from StateOf with the context of Handle or Work", "set WorkerConfig.StateTopic, or in a test use package workertest or new(kafka.State)"))

var errLateUse = ownership.Invalid("kafka.State", "used after its call of Handle, OnTimer, Work or Reader.Do has returned",
	"must be used within that call, because a later Put is not stored and a later Get can be wrong", "call StateOf in each call, and wait there for your goroutines")

// open returns the State's buffer. It panics with a helpful error if s is nil, and reports a use after the State's call has returned.
func (s *State) open() *state.Buffer {
	if s == nil {
		panic(errNilState)
	}
	if s.ended.Load() {
		s.p.w.Report(ownership.TroubleEvent{Kind: ownership.TroubleWorkFailed, Resource: s.p.name(), Attempt: 1, Err: errLateUse})
	}
	return &s.buffer
}

// Get implements kafka.State.Get.
func (s *State) Get(key []byte) []byte { return s.open().Get(key) }

// Put implements kafka.State.Put.
func (s *State) Put(key, value []byte) { s.open().Put(key, value) }

// SetTimer implements kafka.State.SetTimer.
func (s *State) SetTimer(key []byte, at time.Time) { s.open().SetTimer(key, timers.NotBefore(at)) }

// All implements kafka.State.All.
func (s *State) All() iter.Seq2[[]byte, []byte] { return s.open().All }
