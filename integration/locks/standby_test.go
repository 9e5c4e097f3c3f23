//go:build linux

package locks_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

const candidateVariable = "TENURE_TEST_LOCKS_CANDIDATE"

type candidateSpec struct {
	Backend  backend
	Owner    string
	Election string
}

// elected is the line that a candidate writes when it starts to lead.
type elected struct {
	Token ownership.Token
	At    time.Duration
}

// runCandidate takes part in an election until its input ends, and then stops cleanly.
func runCandidate(text string) {
	var spec candidateSpec
	exitOn(json.Unmarshal([]byte(text), &spec))
	own, closeAll, err := spec.Backend.open(context.Background(), spec.Owner)
	exitOn(err)
	defer closeAll()
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer stop()
		_, _ = io.Copy(io.Discard, os.Stdin)
	}()
	parent := child.NewTeller()
	err = ownership.Run(ctx, own, spec.Election, func(ctx context.Context, t *ownership.Tenure) error {
		parent.Say(elected{Token: t.Token(), At: now()})
		<-ctx.Done()
		return nil
	})
	if ctx.Err() == nil {
		exitOn(err)
	}
}

type candidate struct {
	*child.Process
	elected chan elected
}

// election is one election among real processes. One standby is killed and restarted every 3 s while the test waits.
type election struct {
	t       *testing.T
	servers backend
	name    string
	standby *candidate
	crashes *time.Ticker
}

func (e *election) start(owner string) *candidate {
	c := &candidate{elected: make(chan elected, 100)}
	c.Process = child.Start(e.t, owner, candidateVariable, candidateSpec{e.servers, owner, e.name}, func(line []byte) {
		var event elected
		if err := json.Unmarshal(line, &event); err != nil {
			e.t.Error(err)
		}
		c.elected <- event
	})
	return c
}

func (e *election) restartStandby() {
	e.standby.Kill()
	e.standby = e.start("standby")
}

// awaitElected keeps crashing the standby until c leads.
func (e *election) awaitElected(c *candidate) elected {
	e.t.Helper()
	limit := time.After(patience)
	for {
		select {
		case event := <-c.elected:
			return event
		case <-e.crashes.C:
			e.restartStandby()
		case <-limit:
			e.t.Fatalf("no healthy process leads after %v", patience)
		}
	}
}

// The successor joins the queue behind the places of a live standby and several dead ones. With the default TTL, it leads
// within TTL + 3 s of the leader's clean stop.
func TestCrashingStandby(t *testing.T) {
	cluster.FullOnly(t)
	for _, kind := range backends {
		t.Run(kind.name, func(t *testing.T) { testCrashingStandby(t, kind.start(t)) })
	}
}

func testCrashingStandby(t *testing.T, servers backend) {
	limit := ownership.Timing{}.WithDefaults().TTL + 3*time.Second
	observer, stop, err := servers.open(t.Context(), "observer")
	testutil.Must(t, err)
	defer stop()
	e := &election{t: t, servers: servers, name: newName("election")}
	leader := e.start("leader")
	e.crashes = time.NewTicker(time.Hour)
	defer e.crashes.Stop()
	term := e.awaitElected(leader)
	e.standby = e.start("standby")
	e.crashes.Reset(3 * time.Second)

	var gaps []time.Duration
	// The delay decides how far into its life the standby is when the leader stops.
	for i, delay := range []time.Duration{0, time.Second, 2 * time.Second} {
		for range 3 {
			<-e.crashes.C
			e.restartStandby()
		}
		time.Sleep(delay)
		owner := fmt.Sprint("successor-", i)
		successor := e.start(owner)
		awaitWaiter(t, observer, e.name, owner)

		stopped := now()
		leader.Leave()
		next := e.awaitElected(successor)
		if next.Token <= term.Token || next.At < stopped {
			t.Errorf("%s leads with token %d, %v after the stop of the leader with token %d", owner, next.Token, next.At-stopped, term.Token)
		}
		gaps = append(gaps, (next.At - stopped).Round(10*time.Millisecond))
		leader = successor
		term = next
	}
	testutil.Figure(t, "a healthy process led %v after each clean stop", gaps)
	if slices.Max(gaps) > limit {
		t.Errorf("a healthy process led after %v, want at most %v", gaps, limit)
	}
}

func awaitWaiter(t *testing.T, observer ownership.Ownership, name, owner string) {
	t.Helper()
	testutil.Await(t, patience, func() error {
		waiters, err := observer.(ownership.WaiterLister).Waiters(bounded(t), name)
		if !slices.ContainsFunc(waiters, func(w ownership.Waiter) bool { return w.Owner.Name == owner }) {
			return fmt.Errorf("%s is not among the waiters %v: %v", owner, waiters, err)
		}
		return nil
	})
}
