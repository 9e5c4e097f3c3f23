package storewatch

import (
	"container/list"
	"errors"
	"sync"
	"time"
)

// Server has the errors that a fence retries. The fence's attempts can run under another context than their calls, so a [Monitor]
// reads the errors from here. The zero value is ready, and safe for concurrent use.
type Server struct {
	mu     sync.Mutex
	outage outage
	calls  list.List // In progress, from the oldest.
}

// outage is a run of failed attempts. It is zero if there is none.
type outage struct {
	began, last time.Time
	err         error // Of the last attempt.
}

// Failed records the error of an attempt. Do not record one that only shows a wait, as for a pool, a lock or a quota.
func (s *Server) Failed(began time.Time, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.outage.err == nil || began.Before(s.outage.began) || began.Sub(s.outage.last) > Limit {
		s.outage.began = began
	}
	s.outage.last = time.Now()
	s.outage.err = err
}

// Answered ends the outage.
func (s *Server) Answered() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outage = outage{}
}

// Disprove ends the outage if its last error matches target.
func (s *Server) Disprove(target error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if errors.Is(s.outage.err, target) {
		s.outage = outage{}
	}
}

// enter records a call until leave, which reports whether no earlier call is in progress.
func (s *Server) enter() (leave func() (wasFirst bool)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	call := s.calls.PushBack(nil)
	return func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		defer s.calls.Remove(call)
		return s.calls.Front() == call
	}
}

func (s *Server) currentOutage() outage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.outage
}
