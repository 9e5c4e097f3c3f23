package ownershiptest

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// Harness says how to test one adapter.
type Harness struct {
	// New returns the backend for one test. Tests use new resource names, so it need not be empty. With VirtualTime
	// it runs inside the bubble.
	New func(t *testing.T) Authority
	// Timing is the timing of every process, though a test may raise Margin or set Stall. Zero fields mean defaults.
	// Several tests wait for TTL + Grace, so use the shortest TTL that fits three renewals on a busy machine.
	// Granularity must match the backend.
	Timing ownership.Timing
	// Declines lists what the adapter cannot do; its tests are skipped.
	Declines []Capability
	// VirtualTime runs each test in a testing/synctest bubble, which needs an in-process backend. Otherwise tests
	// run in parallel, in real time.
	VirtualTime bool
	// Light reduces the number of repetitions, for a backend with slow requests.
	Light bool
	// Packages are those whose goroutines must not outlive a Close, as prefixes
	// of functions' names in a stack; package ownership and below are added.
	Packages []string
	// Queue says that the adapter serves waiters in order of arrival, and within which times. It requires the
	// Contends capability. Default nil: the tests of fairness are skipped.
	Queue *Queue
}

// Queue states the time limits of an adapter's queue of waiters, under Harness.Timing. Both must be positive. In real
// time, leave room for a busy machine.
type Queue struct {
	// Handover is the longest time from the return of Release until the next waiter holds the resource, even if
	// waiters ahead of it were cancelled. An adapter that is no [ownership.WaiterLister] must also queue a new
	// Acquire within this time.
	//
	// The adapter must not skip a slow waiter within this time. Package lease skips one after a second, or after
	// 4 · PollEvery if that is longer. For a test in real time, set the PollEvery of [OverStore] to Handover / 4.
	Handover time.Duration
	// DeadWaiters replaces Handover when up to four waiters at the head of the queue were cut off just before the
	// Release.
	DeadWaiters time.Duration
}

// Authority starts a process on the backend of one test.
type Authority func(Spec) (*Process, error)

// Spec describes one process.
type Spec struct {
	Owner  string
	Timing ownership.Timing
	Hooks  ownership.Hooks
}

// Process is the Ownership of one simulated process, with functions that inject its faults. A function may be nil if
// its capability is declined.
type Process struct {
	ownership.Ownership

	// Cut silently drops this process's requests. Heal ends that and every Fail. The Cuts capability requires both.
	Cut, Heal func()
	// Fail makes the next n writes fail. Observe calls f before each request is sent and before its response is
	// returned. The Faults capability requires both.
	Fail    func(mode Failure, n int)
	Observe func(f func(Request))
	// Suspend advances the process's clock by d without firing timers, like a system suspend. The backend's clock
	// does not move. The Suspends capability requires it.
	Suspend func(d time.Duration)
	// Drop removes the process's session from the backend without notifying the process. The Drops capability
	// requires it.
	Drop func(ctx context.Context) error
	// Revoke revokes a resource as an operator would. The Revokes capability requires it.
	Revoke func(ctx context.Context, resource string) error
	// TryAcquireMany makes one attempt to acquire many resources. The AcquiresMany capability requires it.
	TryAcquireMany func(ctx context.Context, resources []string) ([]*ownership.Tenure, error)
	// Assigned waits until the assignment is stable, and returns a resource of this process that it has not returned
	// before. A backend that declines Contends must provide it.
	Assigned func(ctx context.Context) (resource string, err error)
}

// Request is one request to the backend.
type Request struct {
	Change   bool // false: a read
	Answered bool // false: about to be sent
}

// Failure is what happens to a request.
type Failure string

// The failures that [Process].Fail knows.
const (
	LoseRequest Failure = "lose request" // not applied, unknown at once
	LoseAnswer  Failure = "lose answer"  // applied, unknown at once
	Late        Failure = "late"         // unknown at once, applied a moment later
	Reject      Failure = "reject"       // refused without being executed
	Hang        Failure = "hang"         // not applied, unknown after the timeout
)

// Capability is something that not every adapter can do.
type Capability string

// The capabilities that tests ask for. See the fields of [Process].
const (
	// Contends means that any process may claim any free resource. A backend that declines it assigns resources to
	// processes, and a released resource stays assigned until its process closes or dies.
	Contends     Capability = "contends"
	Cuts         Capability = "cuts"
	Faults       Capability = "faults"
	Suspends     Capability = "suspends"
	Drops        Capability = "drops"
	Revokes      Capability = "revokes"
	AcquiresMany Capability = "acquires many"
)

// testCase is one test of the suite.
type testCase struct {
	name  string
	needs []Capability
	test  func(*env)
	// alone: it counts what all goroutines of the process share.
	alone bool
	// fair: it runs only with Harness.Queue.
	fair bool
}

// Run runs the suite.
func Run(t *testing.T, h Harness) {
	if h.New == nil {
		t.Fatal("ownershiptest.Harness.New must be set")
	}
	h.Timing = h.Timing.WithDefaults()
	if err := h.Timing.Validate(); err != nil {
		t.Fatalf("ownershiptest.Harness.Timing: %v", err)
	}
	if q := h.Queue; q != nil && (q.Handover <= 0 || q.DeadWaiters <= 0 || slices.Contains(h.Declines, Contends)) {
		t.Fatalf("ownershiptest.Harness.Queue is %+v: it needs positive times and the Contends capability", *q)
	}
	h.Packages = append(slices.Clone(h.Packages), "github.com/tenure-go/tenure/ownership")
	if !h.VirtualTime {
		t.Cleanup(func() { checkLeaks(t, h.Packages) }) // after all parallel tests
	}
	for _, c := range cases() {
		t.Run(c.name, func(t *testing.T) {
			for _, n := range c.needs {
				if slices.Contains(h.Declines, n) {
					t.Skipf("not applicable: the adapter declines %q", n)
				}
			}
			if c.fair && h.Queue == nil {
				t.Skip("not applicable: Harness.Queue is not set")
			}
			if h.VirtualTime {
				synctest.Test(t, func(t *testing.T) { newEnv(t, h, c).run() })
				return
			}
			if !c.alone {
				t.Parallel()
			}
			newEnv(t, h, c).run()
		})
	}
}
