//go:build linux

package maintenance

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// A judge is a hook for all processes of a fleet. It finds two tenures of a resource that are Held at once, and tokens that
// do not increase.
type judge struct {
	mu          sync.Mutex
	latest      map[string]*ownership.Tenure // by resource, the last to become Held
	transitions map[ownership.State]int      // by the new state
	faults      []error
}

func newJudge() *judge {
	return &judge{latest: map[string]*ownership.Tenure{}, transitions: map[ownership.State]int{}}
}

func (j *judge) OnTransition(tr ownership.Transition) {
	next := tr.Tenure
	previous := j.record(tr)
	if tr.To != ownership.Held || previous == nil || previous == next {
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

// record returns the resource's last tenure that became Held before this transition.
func (j *judge) record(tr ownership.Transition) *ownership.Tenure {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.transitions[tr.To]++
	previous := j.latest[tr.Tenure.Resource()]
	if tr.To == ownership.Held {
		j.latest[tr.Tenure.Resource()] = tr.Tenure
	}
	return previous
}

func (j *judge) fail(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.faults = append(j.faults, fmt.Errorf(format, args...))
}

// lastHolder returns the name of the owner that most recently became Held.
func (j *judge) lastHolder(resource string) string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.latest[resource].Owner().Name
}

// count returns how often a tenure has entered the state.
func (j *judge) count(state ownership.State) int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.transitions[state]
}

func (j *judge) check() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.transitions[ownership.Held] == 0 {
		return errors.New("no tenure was ever Held")
	}
	return errors.Join(j.faults...)
}

func TestJudgeNoticesPlantedFaults(t *testing.T) {
	for _, c := range []struct {
		name      string
		endsFirst bool // the tenure with token 2 is lost before the next is Held
		nextToken ownership.Token
		want      string
	}{
		{"handover", true, 3, ""},
		{"overlap", false, 3, "hold it at once"},
		{"repeated token", true, 2, "got token 2 after"},
		{"lower token", true, 1, "got token 1 after"},
	} {
		t.Run(c.name, func(t *testing.T) {
			j := newJudge()
			hold := func(token ownership.Token) *ownership.Driver {
				d := ownership.NewDriver(ownership.DriverConfig{Resource: "lock", Token: token, Hooks: ownership.Hooks{j}})
				t.Cleanup(func() { d.Abandon(ownership.ErrClosed) })
				deadline := d.Now().Add(time.Hour)
				d.Confirm(deadline, deadline)
				return d
			}
			first := hold(2)
			if c.endsFirst {
				first.Lose(ownership.ErrExpired)
			}
			hold(c.nextToken)
			expectError(t, j.check(), c.want)
		})
	}
}

// expectError checks that err contains want, or is nil if want is empty.
func expectError(t *testing.T, err error, want string) {
	t.Helper()
	if want == "" {
		testutil.Must(t, err)
	} else if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("got %v, want an error with %q", err, want)
	}
}
