//go:build linux

package locks_test

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// events is a hook that keeps a process's session, and the lines that explain a failed test.
type events struct {
	mu       sync.Mutex
	session  string
	troubles int
	log      []string
}

func (e *events) OnSession(s ownership.SessionEvent) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if s.Open {
		e.session = s.Session
	}
	e.logf("session %s, open %v: %v", s.Session, s.Open, s.Cause)
}

func (e *events) OnTrouble(trouble ownership.TroubleEvent) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.troubles++
	e.logf("trouble with %s: %v", trouble.Resource, trouble.Err)
}

func (e *events) OnTransition(tr ownership.Transition) {
	if tr.To != ownership.Suspect && tr.To != ownership.Lost {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.logf("%s with token %d is %s: %v", tr.Tenure.Resource(), tr.Tenure.Token(), tr.To, tr.Cause)
}

// logf needs the mutex.
func (e *events) logf(format string, args ...any) {
	e.log = append(e.log, time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
}

// sessionGroup returns the name of the group of the process's latest session.
func (e *events) sessionGroup() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.session
}

func (e *events) troubleCount() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.troubles
}

// lines returns the latest lines.
func (e *events) lines() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.log[max(0, len(e.log)-30):])
}
