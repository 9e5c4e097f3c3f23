package kafkatest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Process has the network of one process under test. It is also a hook that records the process's events.
type Process struct {
	Name string
	Link Link

	mu          sync.Mutex
	events      []string
	states      map[*ownership.Tenure][]ownership.State
	transitions []ownership.Transition
}

// NewProcess returns a Process whose link works.
func NewProcess(name string) *Process {
	return &Process{Name: name, states: map[*ownership.Tenure][]ownership.State{}}
}

// OnTransition implements ownership.HookTransition.
func (p *Process) OnTransition(tr ownership.Transition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.transitions = append(p.transitions, tr)
	p.states[tr.Tenure] = append(p.states[tr.Tenure], tr.To)
	p.note("%s (token %d): %s → %s, %v left: %v", tr.Tenure.Resource(), tr.Tenure.Token(), tr.From, tr.To, tr.Remaining, tr.Cause)
}

// OnRenewal implements ownership.HookRenewal.
func (p *Process) OnRenewal(e ownership.RenewalEvent) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if e.Outcome != ownership.Applied {
		p.note("proof %s after %v, %v left: %v", e.Outcome, e.Latency, e.Remaining, e.Err)
	}
}

// OnTrouble implements ownership.HookTrouble.
func (p *Process) OnTrouble(e ownership.TroubleEvent) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.note("trouble with %s: %v", e.Resource, e.Err)
}

// OnSession implements ownership.HookSession.
func (p *Process) OnSession(e ownership.SessionEvent) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.note("session %s open %v: %v", e.Session, e.Open, e.Cause)
}

func (p *Process) note(format string, args ...any) {
	if len(p.events) < 500 {
		p.events = append(p.events, time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
	}
}

// OnClaim implements ownership.HookClaim.
func (p *Process) OnClaim(e ownership.ClaimEvent) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.note("claim %v: %v", e.Outcome, e.Resources)
}

// Heard counts the hook events whose description contains text.
func (p *Process) Heard(text string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return strings.Count(strings.Join(p.events, "\n"), text)
}

// Entered returns the states that a tenure has entered.
func (p *Process) Entered(t *ownership.Tenure) []ownership.State {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]ownership.State{}, p.states[t]...)
}

// Events returns the descriptions of the first 500 hook events.
func (p *Process) Events() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.events)
}

// Transitions returns the transitions of all tenures.
func (p *Process) Transitions() []ownership.Transition {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.transitions)
}

// CloseAfterTest heals the link and closes the process when the test ends. It logs the events if the test has failed.
func (p *Process) CloseAfterTest(t testing.TB, timeout time.Duration, closeProcess func(context.Context) error) {
	t.Cleanup(func() {
		p.Link.Heal()
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		_ = closeProcess(ctx)
		if t.Failed() {
			for _, e := range p.Events() {
				t.Log(p.Name, e)
			}
		}
	})
}

// LogWarnings replaces hooks by log hooks, and returns the warnings that those write.
func LogWarnings(hooks *ownership.Hooks) *testutil.Warnings {
	log := &testutil.Warnings{}
	*hooks = ownership.Hooks{ownership.NewLogHook(log.Logger()), fence.NewLogHook(log.Logger())}
	return log
}
