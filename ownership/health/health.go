// Package health provides a readiness probe. A process is ready if it could own a resource now, whether or not it
// does. A probe that required ownership would keep every standby unready and stall rolling updates.
package health

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/readyprobe"
	"github.com/tenure-go/tenure/ownership"
)

// Readiness is both an [ownership.Hook] and an [http.Handler]. Add a pointer to it to the Hooks of an ownership, shard
// backend, Worker or sink. It is ready while all their sessions are within their safe deadlines.
//
// On Kafka, a process is also ready while it waits for members with other settings to leave its group, as after a change of
// StateTopic. Each of those members must share a topic with it.
//
// On Cassandra a standby has no session, so also call [Readiness.Probe]. The zero value is ready to use, and it is safe
// for concurrent use.
type Readiness struct {
	conditions

	mu       sync.Mutex
	sessions map[ownership.Owner]session
	probe    Reader
	stopped  bool
}

// conditions keeps the embedded field unexported.
type conditions = readyprobe.Conditions

type session struct {
	id       string
	deadline time.Time // zero until the first renewal
}

// Reader is the part of [ownership.Ownership] and [ownership.Observer] that a probe uses.
type Reader interface {
	Holder(ctx context.Context, resource string) (ownership.Holder, error)
}

// Probe makes a process without a session ready if it can read from backend. Do not use it on Kafka, where a process
// without a session is not in the group.
func (r *Readiness) Probe(backend Reader) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.probe = backend
}

// Stop makes the process unready for good. Call it when shutdown begins.
func (r *Readiness) Stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
}

// OnSession implements [ownership.HookSession].
func (r *Readiness) OnSession(e ownership.SessionEvent) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sessions == nil {
		r.sessions = map[ownership.Owner]session{}
	}
	if e.Open {
		r.sessions[e.Owner] = session{id: e.Session}
	} else if r.sessions[e.Owner].id == e.Session {
		delete(r.sessions, e.Owner)
	}
}

// OnRenewal implements [ownership.HookRenewal].
func (r *Readiness) OnRenewal(e ownership.RenewalEvent) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s, open := r.sessions[e.Owner]; open && s.id == e.Session {
		r.sessions[e.Owner] = session{s.id, time.Now().Add(e.Remaining)}
	}
}

const probeTimeout = 2 * time.Second

var errUnreachable = errors.New("the backend cannot be read")

// Check returns nil if the process is ready, and otherwise the reason. It waits at most 2 s.
func (r *Readiness) Check(ctx context.Context) error {
	var renewed, expired bool
	r.mu.Lock()
	for _, s := range r.sessions {
		if !s.deadline.IsZero() {
			renewed, expired = true, expired || time.Until(s.deadline) <= 0
		}
	}
	stopped, probe := r.stopped, r.probe
	r.mu.Unlock()
	waiting, unready := readyprobe.Check(&r.conditions)
	switch {
	case ctx == nil:
		return ctxutil.ErrNil
	case stopped:
		return errors.New("the process is shutting down")
	case expired:
		return errors.New("a session is past its safe deadline")
	case unready != nil:
		return unready
	case renewed, waiting:
		return nil
	case probe == nil:
		return errors.New("no session is confirmed")
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if _, err := probe.Holder(ctx, "tenure-readiness-probe"); err != nil {
		return fmt.Errorf("%w: %w", errUnreachable, err)
	}
	return nil
}

// ServeHTTP answers 200 or 503. The body gives the reason, without addresses or user names.
func (r *Readiness) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	err := r.Check(request.Context())
	if errors.Is(err, errUnreachable) {
		err = errUnreachable
	}
	if err != nil {
		http.Error(w, "not ready: "+err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ready")
}
