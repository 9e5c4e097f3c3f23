package partition

import (
	"context"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
)

// inheritLastStates must precede this tenure's first status, which replaces the previous owner's.
func (l *Loop) inheritLastStates() {
	if l.snapshot().lastStates != nil {
		return
	}
	var states []sinkctl.LastState
	for _, name := range l.Inputs {
		last := sinkctl.LastStateOf(l.Log, name)
		if last.Final {
			l.mayBeFinal.Store(true)
		}
		if last != (sinkctl.LastState{}) && !l.Target.Kind().Stateful {
			last.Final = false
			last.Bypassed = true
		}
		states = append(states, last)
	}
	l.SetLastStates(states, false)
}

// awaitNonFinalStatus keeps the Target from committing while the published status says that nothing was committed after its offset.
// After a crash, that status would make a seek look exact although it repeats output. A blocked Target commits nothing.
func (l *Loop) awaitNonFinalStatus(ctx context.Context) error {
	for timeout := time.After(l.StepTimeout()); l.mayBeFinal.Load() && l.snapshot().change == nil; {
		select {
		case <-l.published:
		case <-timeout:
			return fmt.Errorf("the claims log has not confirmed the partition's status: %w", context.DeadlineExceeded)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// SetLastStates takes one for each input. settled means that the outcome of each commit is known. A Target that commits again must
// call it again before it returns.
func (l *Loop) SetLastStates(states []sinkctl.LastState, settled bool) {
	l.update(func() {
		l.lastStates = states
		l.settled = settled
	})
}

// LastState returns that of an input, or the zero value.
func (l *Loop) LastState(input int) sinkctl.LastState { return l.snapshot().lastState(input) }

func (s state) lastState(input int) (last sinkctl.LastState) {
	if s.lastStates != nil {
		last = s.lastStates[input]
		last.Final = last.Final || s.settled && s.step == stopped
	}
	return last
}
