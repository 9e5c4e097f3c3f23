package cqlclient

import (
	"maps"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/drivers/tlsfiles"
	"github.com/tenure-go/tenure/ownership"
)

// repeatWindow is how much later the other session can notice the same problem. Each reads its TLS files once a minute.
const repeatWindow = 5 * time.Minute

// SharedWarnings reports a problem once, although the data session and the lease session usually both meet it. Neither session can
// be silenced, because a node can refuse a new connection of one while the other keeps its old ones.
type SharedWarnings struct {
	hooks ownership.Hooks

	mu        sync.Mutex
	unmatched map[problem]sessionWarning // The problems that only one session has reported.
}

// problem identifies what a warning is about.
type problem struct {
	node    string
	refusal refusalKind // noRefusal if the node is slow
	tlsFile string
}

type sessionWarning struct {
	from *sessionHook
	at   time.Time
}

// NewSharedWarnings passes the warnings on to hooks.
func NewSharedWarnings(hooks ownership.Hooks) *SharedWarnings {
	return &SharedWarnings{hooks: hooks, unmatched: map[problem]sessionWarning{}}
}

// HooksOfSession returns the hooks for one of the two sessions.
func (w *SharedWarnings) HooksOfSession() ownership.Hooks {
	return ownership.Hooks{&sessionHook{w}}
}

type sessionHook struct{ warnings *SharedWarnings }

func (h *sessionHook) OnTrouble(e ownership.TroubleEvent) {
	if p, known := problemOf(e.Err); !known || !h.warnings.isRepeated(h, p) {
		hookutil.Report(h.warnings.hooks, e)
	}
}

func problemOf(warning error) (_ problem, known bool) {
	switch w := warning.(type) {
	case slowNodeWarning:
		return problem{node: w.address}, true
	case tlsfiles.BrokenFile:
		return problem{tlsFile: w.Content}, true
	case connectFailure:
		return problem{node: w.address, refusal: w.kind}, true
	}
	return problem{}, false
}

// isRepeated records a problem, and reports whether the other session has just reported it.
func (w *SharedWarnings) isRepeated(from *sessionHook, p problem) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.unmatched, func(_ problem, old sessionWarning) bool { return time.Since(old.at) > repeatWindow })
	if earlier, found := w.unmatched[p]; found && earlier.from != from {
		delete(w.unmatched, p)
		return true
	}
	w.unmatched[p] = sessionWarning{from, time.Now()}
	return false
}
