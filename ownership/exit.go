package ownership

import (
	"errors"
	"fmt"
	"os"
	"time"
)

// ExitOnLoss is a [Hook] that exits the process when a tenure is lost. Use it for work that cannot be cancelled.
// Release and Close never trigger it.
type ExitOnLoss struct {
	// OnSuspect exits as soon as the tenure is Suspect, when another process may already take over. Set it if no
	// fence protects the work's writes.
	OnSuspect bool
	// After delays the exit, so that the process can stop by itself. Default 0: it exits at once, and no deferred
	// function runs.
	After time.Duration
	// Code is the exit status. Default 1.
	Code int
	// Exit replaces os.Exit in tests.
	Exit func(code int)
}

// OnTransition implements [HookTransition].
func (e ExitOnLoss) OnTransition(t Transition) {
	lost := t.To == Lost && t.From != Acquiring && !errors.Is(t.Cause, ErrReleased) && !errors.Is(t.Cause, ErrClosed)
	if !lost && !(e.OnSuspect && t.To == Suspect) {
		return
	}
	exit, code := e.Exit, e.Code
	if exit == nil {
		exit = os.Exit
	}
	if code == 0 {
		code = 1
	}
	end := func() {
		fmt.Fprintf(os.Stderr, "tenure: ending the process: %s (token %d) is %v: %v\n",
			t.Tenure.Resource(), t.Tenure.Token(), t.To, t.Cause)
		exit(code)
	}
	if e.After <= 0 {
		end()
		return
	}
	time.AfterFunc(e.After, end)
}
