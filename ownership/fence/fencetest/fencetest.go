package fencetest

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Harness says how to test one fence.
type Harness struct {
	// New returns an empty place without a token. A test may call it several times. With VirtualTime it runs inside the
	// bubble.
	New func(t testing.TB) *Place
	// Declines lists unsupported capabilities. Tests that need them are skipped or reduced.
	Declines []Capability
	// VirtualTime runs each test in a testing/synctest bubble: for fences without
	// sockets. Otherwise tests run in parallel, in real time.
	VirtualTime bool
}

// Place is the unit that a fence protects, such as a partition, row or file. A function may be nil if its
// capability is declined.
type Place struct {
	// TakeOver installs the stamp's token as an independent process would. It must fail if ctx has ended.
	TakeOver func(ctx context.Context, s fence.Stamp) (Writer, error)
	// Hold is TakeOver with a tenure. The Tenures capability requires it.
	Hold func(ctx context.Context, t *ownership.Tenure) (Writer, error)
	// Strike injects a failure into times consecutive requests, including reads, starting with the nth from now
	// (counted from 1). A negative times lasts until Release. The Faults capability requires it.
	Strike func(nth, times int, how Failure) *Strike
}

// Writer is how one owner writes to a place.
type Writer interface {
	// Write applies the effect once. op is the operation id, or empty. Effect names consist of letters, digits and
	// hyphens.
	Write(ctx context.Context, op, effect string) (fence.Verdict, error)
	// Settle returns the verdict of the write that returned Unknown with err. The Faults capability requires it.
	Settle(ctx context.Context, err error) (fence.Verdict, error)
	// Read returns how often each effect was applied. It must be linearizable, but need not be fenced.
	Read(ctx context.Context) (map[string]int, error)
}

// Failure is what happens to a request.
type Failure string

// The failures that [Place].Strike knows.
const (
	LoseRequest Failure = "lose request" // it is never executed, and never answered
	LoseAnswer  Failure = "lose answer"  // it is executed, and never answered
	HoldRequest Failure = "hold request" // it is executed on Release, whether or not its client is still there
	HoldAnswer  Failure = "hold answer"  // it is executed, and answered on Release
)

var failures = []Failure{LoseRequest, LoseAnswer, HoldRequest, HoldAnswer}

// Strike is an injected failure.
type Strike struct {
	// Hit is closed when the failure has affected its first request.
	Hit <-chan struct{}
	// Release ends the failure and waits until held requests have been executed. It is idempotent.
	Release func()
}

// Capability is something that not every fence can do.
type Capability string

// The capabilities that tests ask for.
const (
	// Operations: writes may carry operation ids, and take effect once for each.
	Operations Capability = "operations"
	// Outcomes: a writer's first stale verdict says whether the operation had been applied. Other fences may answer
	// Unknown, but never wrongly.
	Outcomes Capability = "outcomes"
	// Groups: a Writer is safe for concurrent use, and writes may share a commit.
	Groups Capability = "groups"
	// Faults: the place implements Strike. An in-process fence without unknown outcomes declines it.
	Faults Capability = "faults"
	// Tenures: the place implements Hold and sets StaleError.Ahead.
	Tenures Capability = "tenures"
)

// testCase is one test of the suite.
type testCase struct {
	name  string
	needs []Capability
	test  func(*env)
}

func cases() []testCase {
	type needs = []Capability
	return []testCase{
		{"FirstToken", nil, testFirstToken},
		{"StrictTakeover", nil, testStrictTakeover},
		{"SameTokenAgain", nil, testSameTokenAgain},
		{"LowerTokenRefused", nil, testLowerTokenRefused},
		{"StaleIsTerminal", nil, testStaleIsTerminal},
		{"HolderWritesOn", nil, testHolderWritesOn},
		{"BadTokens", nil, testBadTokens},
		{"EndedContext", nil, testEndedContext},
		{"PlacesAreApart", nil, testPlacesAreApart},
		{"Ahead", needs{Tenures}, testAhead},

		{"Duplicate", needs{Operations}, testDuplicate},
		{"DuplicateOfOlderToken", needs{Operations}, testDuplicateOfOlderToken},
		{"StaleWinsOverDuplicate", needs{Operations}, testStaleWinsOverDuplicate},
		{"RefusedIsNotRecorded", needs{Operations}, testRefusedIsNotRecorded},

		{"UnknownIsSettled", needs{Faults}, testUnknownIsSettled},
		{"WaitingCaller", needs{Faults}, testWaitingCaller},
		{"UnknownStaysUnknown", needs{Faults}, testUnknownStaysUnknown},
		{"NextWriteWaits", needs{Faults}, testNextWriteWaits},
		{"UnknownIsTakenOver", needs{Faults}, testUnknownIsTakenOver},
		{"UnknownTakeover", needs{Faults}, testUnknownTakeover},
		{"TakeOverAtEveryPoint", needs{Faults}, testTakeOverAtEveryPoint},
		{"WriteAtEveryPoint", needs{Faults}, testWriteAtEveryPoint},

		{"Race", nil, testRace},
		{"OwnVerdicts", needs{Groups}, testOwnVerdicts},
		{"DuplicateInAGroup", needs{Groups, Operations}, testDuplicateInAGroup},
		{"TwinsInAGroup", needs{Groups, Operations}, testTwinsInAGroup},
		{"GroupUnderFaults", needs{Groups, Faults}, testGroupUnderFaults},
		{"GroupIsTakenOver", needs{Groups, Faults}, testGroupIsTakenOver},
		{"CancelledInAGroup", needs{Groups, Faults}, testCancelledInAGroup},
	}
}

// Run runs the suite.
func Run(t *testing.T, h Harness) {
	if h.New == nil {
		t.Fatal("fencetest.Harness.New must be set")
	}
	for _, c := range cases() {
		t.Run(c.name, func(t *testing.T) {
			for _, n := range c.needs {
				if slices.Contains(h.Declines, n) {
					t.Skipf("not applicable: the fence declines %q", n)
				}
			}
			if h.VirtualTime {
				synctest.Test(t, func(t *testing.T) { run(t, h, c) })
				return
			}
			t.Parallel()
			run(t, h, c)
		})
	}
}

func run(t testing.TB, h Harness, c testCase) {
	e := &env{TB: t, h: h}
	defer e.release() // what is held must not outlive a failed test
	c.test(e)
	e.agree()
}
