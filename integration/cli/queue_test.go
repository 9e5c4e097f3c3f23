//go:build linux

package cli

import (
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// onBrokers returns the command for the shared brokers, and a new group name.
func onBrokers(t *testing.T) (tenure command, group string) {
	brokers := cluster.Kafka{BrokerSession: 3 * time.Second}.ForTest(t).Addresses()
	tenure = command{"--kafka", strings.Join(brokers, ","), "--ttl=7s"}
	if len(brokers) == 1 {
		tenure = tenure.with("--allow-single-replica")
	}
	return tenure, fmt.Sprint("queue", time.Now().UnixMicro())
}

// runQueue is the runs of one name with --queue, in order of arrival.
type runQueue struct {
	t          *testing.T
	tenure     command
	name, lock string
	runs       []*process
	token      int64
}

func newRunQueue(t *testing.T, tenure command, group string, runs int) *runQueue {
	q := &runQueue{t: t, tenure: tenure.with("--group", group), name: group + "-job", lock: file(t, "")}
	for i := range runs {
		owner := fmt.Sprint("run-", i)
		q.runs = append(q.runs, q.tenure.start(t, "run", "--queue", "--kill-after=100ms", "--owner", owner, q.name, "--", "sh", "-c", stubborn, q.lock))
		if i == 0 {
			q.awaitTurn(0)
			continue
		}
		place := regexp.MustCompile(fmt.Sprintf(`\n%d +%s#`, i, owner))
		testutil.Until(t, patience, owner+" waits", func() bool {
			holder := q.tenure.start(t, "holder", q.name)
			return holder.result() == nil && place.MatchString(holder.output())
		})
	}
	return q
}

// awaitTurn waits until a run has the lock, alone and with a higher token.
func (q *runQueue) awaitTurn(run int) {
	q.t.Helper()
	q.runs[run].await("token ")
	out := q.runs[run].output()
	var token int64
	fmt.Sscanf(out[strings.Index(out, "token "):], "token %d", &token)
	if token <= q.token || strings.Contains(out, "OVERLAP") {
		q.t.Fatalf("after token %d: %s", q.token, out)
	}
	q.token = token
}

// finish ends a run and its background process.
func (q *runQueue) finish(run int) {
	testutil.Must(q.t, q.runs[run].Process.Signal(syscall.SIGUSR1))
	q.runs[run].want(128+int(syscall.SIGUSR1), "")
}

func TestRunInTheQueue(t *testing.T) {
	tenure, group := onBrokers(t)
	q := newRunQueue(t, tenure, group, 2)
	q.tenure.start(t, "run", "--queue", "--no-wait", q.name, "--", "true").want(75, "is held by run-0#")
	tenure.start(t, "list", q.name, "--json").want(0, `"group":"`+group+`"}`)
	q.tenure.start(t, "doctor").want(0, "kafka")
	q.tenure.start(t, "revoke", "--yes", q.name).want(0, "no other resource")
	q.runs[0].want(124, "the lock was lost")
	q.awaitTurn(1)
	q.finish(1)
}

func TestQueuePassesKilledRuns(t *testing.T) {
	cluster.FullOnly(t)
	tenure, group := onBrokers(t)
	q := newRunQueue(t, tenure, group, 4)
	q.tenure.start(t, "run", "--queue", "--timeout=3s", q.name, "--", "true").want(75, "is held by run-0#")
	testutil.Must(t, q.runs[1].Process.Kill())
	testutil.Must(t, q.runs[0].Process.Kill())
	q.awaitTurn(2)
	q.finish(2)
	q.awaitTurn(3)

	// No process is left to remove this run's request.
	testutil.Must(t, q.runs[3].Process.Kill())
	testutil.Until(t, patience, "the lock is free", func() bool {
		next := q.tenure.start(t, "run", "--queue", "--no-wait", q.name, "--", "flock", "-n", q.lock, "true")
		err := next.result()
		if next.ProcessState.ExitCode() != 75 {
			testutil.Must(t, err)
		}
		return err == nil
	})
}

func TestRunExcludesAReleasedRun(t *testing.T) {
	cluster.FullOnly(t)
	released := child.Release(t, child.PreviousRelease(t)).Tenure(t)
	testBesideRelease(t, released)
	testBesideReleaseAndService(t, released)
}

func testBesideRelease(t *testing.T, released string) {
	current := child.WorkTree.Tenure(t)
	tenure, group := onBrokers(t)
	tenure = tenure.with("--group", group)
	q := &runQueue{t: t, lock: file(t, "")}
	for i, binary := range []string{released, current, released} {
		q.runs = append(q.runs, start(t, binary, tenure.with("run", "job", "--", "sh", "-c", stubborn, q.lock)...))
		if i > 0 {
			start(t, binary, tenure.with("run", "--timeout=4s", "job", "--", "true")...).want(75, "is held by")
			q.finish(i - 1)
		}
		q.awaitTurn(i)
	}
	tenure.start(t, "run", "--queue", "job", "--", "true").want(75, "a run without --queue")
	q.finish(2)
}

// testBesideReleaseAndService has a group in the queue mode, where the current run holds two locks.
func testBesideReleaseAndService(t *testing.T, released string) {
	tenure, group := onBrokers(t)
	tenure = tenure.with("--group", group)
	q := &runQueue{t: t, lock: file(t, "")}
	job := []string{"run", "job", "--", "sh", "-c", stubborn, q.lock}
	q.runs = append(q.runs, start(t, released, tenure.with(job...)...))
	q.awaitTurn(0)
	tenure.start(t, "run", "--queue", "other", "--", "true").want(0, "")
	q.runs = append(q.runs, tenure.start(t, job...))
	tenure.start(t, "run", "--timeout=6s", "job", "--", "true").want(75, "is held by")
	q.finish(0)
	q.awaitTurn(1)
	late := start(t, released, tenure.with("run", "--timeout=6s", "job", "--", "echo", "OVERLAP")...)
	if err := late.result(); err == nil || strings.Contains(late.output(), "OVERLAP") {
		t.Errorf("the released run was not excluded: %v: %s", err, late.output())
	}
	q.finish(1)
}
