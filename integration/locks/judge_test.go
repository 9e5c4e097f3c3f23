//go:build linux

package locks_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/tenure-go/tenure/ownership"
)

// judge is a hook for all processes of a test. It finds two tenures of a name that are Held at once, and tokens that do
// not rise.
type judge struct {
	mu     sync.Mutex
	latest map[string]*ownership.Tenure // by name, the last to become Held
	faults []error
}

// newJudge returns a judge that gives its verdict when the test ends.
func newJudge(t testing.TB) *judge {
	j := &judge{latest: map[string]*ownership.Tenure{}}
	t.Cleanup(func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		if err := errors.Join(j.faults...); err != nil {
			t.Error(err)
		}
	})
	return j
}

func (j *judge) OnTransition(tr ownership.Transition) {
	if tr.To != ownership.Held {
		return
	}
	next := tr.Tenure
	j.mu.Lock()
	previous := j.latest[next.Resource()]
	j.latest[next.Resource()] = next
	j.mu.Unlock()
	if previous == nil || previous == next {
		return
	}
	if next.Token() <= previous.Token() {
		j.fail("%s: %v got token %d after %v had token %d", next.Resource(), next.Owner(), next.Token(), previous.Owner(), previous.Token())
	}
	// State can call this hook, so the mutex must be free.
	if previous.State() == ownership.Held {
		j.fail("%s: %v and %v hold it at once, with tokens %d and %d", next.Resource(), previous.Owner(), next.Owner(), previous.Token(), next.Token())
	}
}

func (j *judge) fail(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.faults = append(j.faults, fmt.Errorf(format, args...))
}
