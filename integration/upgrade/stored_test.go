//go:build linux

package upgrade_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// storedFormats has a test for each kind of stored data, with the first release that writes it.
var storedFormats = []struct {
	name, since string
	test        func(t *testing.T, commit string)
}{
	{"service", firstRelease, testStoredService},
	{"slots", firstRelease, testStoredSlots},
	{"open-transaction", firstRelease, testStoredTransaction},
	{"locks", sqlRelease, onEachBackend(testStoredLock)},
	{"lock-queues", queueRelease, onEachBackend(testStoredQueue)},
	{"sink-status", queueRelease, testStoredSinkStatus},
	{"sink-blocks", queueRelease, testStoredBlocks},
	{"crash-hints", queueRelease, onEachBackend(testStoredCrash)},
	{"failed-tick", queueRelease, onEachBackend(testStoredFailedTick)},
	{"missed-ticks", queueRelease, onEachBackend(testStoredMissedTicks)},
	{"schedule", queueRelease, onEachBackend(testStoredSchedule)},
	{"running-job", queueRelease, onEachBackend(testStoredRun)},
	{"objects", queueRelease, testStoredObjects},
	{"paused-job", deadLetterRelease, onEachBackend(testStoredJobPause)},
	{"session-files", deadLetterRelease, onEachBackend(testStoredSessionFile)},
	{"dead-letters", deadLetterRelease, testStoredDeadLetter},
	{"paused-worker", deadLetterRelease, testStoredWorkerPause},
	{"quarantine", deadLetterRelease, testStoredQuarantine},
	{"state", stateRelease, testStoredState},
	{"checkpoints", stateRelease, testStoredCheckpoint},
	{"timers", timerRelease, testStoredTimers},
}

// TestDataOfEveryRelease lets each release write its formats and stop. Current processes then continue on that data.
// To run one release:
//
//	TENURE_SIZE=full go test ./upgrade -parallel 6 -run TestDataOfEveryRelease/b1cf6ea
func TestDataOfEveryRelease(t *testing.T) {
	for _, commit := range child.Releases(t) {
		t.Run(commit, func(t *testing.T) {
			if commit == child.PreviousRelease(t) {
				testutil.FullOnly(t)
			} else {
				testutil.Soak(t)
			}
			for _, format := range storedFormats {
				if includes(t, commit, format.since) {
					t.Run(format.name, func(t *testing.T) {
						t.Parallel()
						format.test(t, commit)
					})
				}
			}
		})
	}
}

// onEachBackend passes the released command apart from the backend, so that it reads nothing that a current process has written.
func onEachBackend(test func(d *deployment, b backend, released command)) func(*testing.T, string) {
	return func(t *testing.T, commit string) {
		onBackendsOf(t, commit, func(t *testing.T, b backend) {
			released := b.takeReleased()
			test(&deployment{T: t, name: uniqueName()}, b, released)
		})
	}
}

// takeReleased removes the released command, and returns it.
func (c *commands) takeReleased() command {
	released := c.released
	c.released = nil
	return released
}

// testStoredService covers the tables, the claims log, all fences, shard sets, the sinks' positions, and a journal's pending entry.
func testStoredService(t *testing.T, commit string) {
	released, current := build(t, commit, "service")
	d := newDeployment(t, commit)
	d.setup(released)
	old := d.start(released)
	d.awaitOwns(old, "elected")
	old.Kill()
	if d.sql != nil {
		d.checkReplay(released, current)
	}

	d.send()
	next := d.start(current) // on the released schema
	d.awaitOwns(next, "elected")
	d.setup(current)
	d.awaitTotals()
	next.End(syscall.SIGTERM)
	testutil.Must(d, d.compareTotals())
	d.checkNoDisagreement(next)
	d.checkNumbersRise()
}

// testStoredSinkStatus covers the results of requests, and the status and marks that tell a sink of its missing position.
func testStoredSinkStatus(t *testing.T, commit string) {
	released, current := build(t, commit, "service")
	d := newDeployment(t, commit)
	operator := d.repairs.takeReleased()
	d.setup(released)
	old := d.start(released)
	d.checkSkip(operator)
	old.End(syscall.SIGTERM)

	d.checkMissingPosition(current)
	next := d.start(current)
	next.End(syscall.SIGTERM)
	testutil.Must(d, d.compareTotals())
	d.checkNoDisagreement(next)
	d.checkNumbersRise()
}

// testStoredBlocks leaves a block in each sink, and a request that ends the block of one.
func testStoredBlocks(t *testing.T, commit string) {
	released, current := build(t, commit, "service")
	d := newDeployment(t, commit)
	operator := d.repairs.takeReleased()
	d.setup(released)
	d.start(released).End(syscall.SIGTERM)
	blockedAt := d.storeBlock(released)
	partition := d.name + "-out/0"
	requested, others := d.sinkGroups()[0], d.sinkGroups()[1:]
	request := d.follow(d.tenure(operator.with("sink", "accept", "--yes", requested, partition)))
	isPending := func(r row) bool { return strings.Contains(fmt.Sprint(r["reason"]), "pending") }
	d.awaitShown(d.repairs, isPending, "status", "sink", requested)
	request.Kill()

	d.launch(current)
	ok := having(row{"partition": partition, "state": "ok"})
	d.awaitShown(d.repairs, ok, "status", "sink", requested)
	for _, group := range others {
		block := having(row{"partition": partition, "state": "blocked", "change": "truncated", "offset": blockedAt})
		d.awaitShown(d.repairs, func(r row) bool { return block(r) && r["owner"] != "" }, "status", "sink", group)
		d.repair(d.repairs.current, "accept", group, partition)
		d.awaitShown(d.repairs, ok, "status", "sink", group)
	}
}

// testStoredSlots continues the claims log of an election with Slots in the queue mode.
func testStoredSlots(t *testing.T, commit string) {
	released, current := build(t, commit, "elector")
	brokers := kafkaBrokers(t)
	d := &deployment{T: t, name: uniqueName()}
	cfg := kafka.Config{Group: d.name, AllowSingleReplica: cluster.OnOneNode(), Slots: 1}
	testutil.Must(d, kafka.CreateClaimsTopic(t.Context(), cfg, kgo.SeedBrokers(brokers...)))
	testutil.Must(d, kafka.CreateSlotsTopic(t.Context(), cfg, kgo.SeedBrokers(brokers...)))
	old := d.follow(d.program(released, d.name, "1", strings.Join(brokers, ",")))
	first := d.awaitEvent(old, "elected")
	old.Kill()

	next := d.follow(d.program(current, d.name, "0", strings.Join(brokers, ",")))
	if second := d.awaitEvent(next, "elected"); second.number <= first.number {
		t.Errorf("token %d after %d", second.number, first.number)
	}
}

// testStoredTransaction kills a Worker in a transaction, whose timeout exceeds the test's.
func testStoredTransaction(t *testing.T, commit string) {
	c := newCopiers(t, commit, kafkaBrokers(t))
	network := c.newNetwork()
	old := c.join(c.released, network)
	c.freezeAt(old, network, lateEnd)
	old.Kill()

	c.awaitCommits(c.join(c.current, c.newNetwork()))
	c.audit()
}

func testStoredLock(d *deployment, b backend, released command) {
	token := func(version command) int64 {
		out, err := d.tenure(version.with("run", d.name, "--", "sh", "-c", `printf %s "$TENURE_TOKEN"`)).Output()
		testutil.Must(d, err)
		token, err := strconv.ParseInt(string(out), 10, 64)
		testutil.Must(d, err)
		return token
	}
	first := token(released)
	if second := token(b.current); second <= first {
		d.Errorf("token %d after %d", second, first)
	}
}

// testStoredQueue leaves a holder and a waiter in a queue.
func testStoredQueue(d *deployment, b backend, released command) {
	q := &lockQueue{deployment: d, backend: b, resource: d.name}
	q.join(released)
	q.join(released)
	q.waiters[0].Kill()
	q.holder.Kill()
	q.wantNextToken()
}

// testStoredSessionFile lets the current command end the session in a release's file.
func testStoredSessionFile(d *deployment, b backend, released command) {
	q := &lockQueue{deployment: d, backend: b, resource: d.name}
	file := filepath.Join(d.TempDir(), "session")
	q.join(released.with("--ttl", longTTL.String()), "--session-file", file)
	killed := d.endSession(q.holder.process, b.current, file)
	q.wantNextToken()
	if took := time.Since(killed); took > longTTL/2 {
		d.Errorf("the takeover took %v", took)
	}
}

// wantNextToken checks that a current run follows the runs that were killed.
func (q *lockQueue) wantNextToken() {
	last := q.token
	q.holder = nil
	q.waiters = nil
	q.join(q.backend.current)
	if q.token <= last {
		q.Errorf("token %d after %d", q.token, last)
	}
}

// testStoredCrash restarts a member of a shard set. Only a crash whose hint names no build puts another build on probation.
func testStoredCrash(d *deployment, b backend, _ command) {
	released, current := build(d.T, b.commit, "member")
	s := shardSet{d, b}
	old := s.join(version{member: released}, "restarted")
	s.awaitEvent(old, "working")
	old.Kill()

	steady := s.join(version{member: current}, "steady")
	s.awaitEvent(steady, "working")
	successor := s.join(version{member: current}, "restarted")
	s.awaitEvent(successor, "working")
	s.awaitMember("restarted", row{"shards": 2, "state": "balanced"})
	waited := len(s.eventsOf(steady, "probation/restarted")) > 0
	if want := !includes(d.T, b.commit, stateRelease); waited != want {
		d.Errorf("the successor's probation is %v, want %v", waited, want)
	}
}

func testStoredFailedTick(d *deployment, b backend, released command) {
	d.checkRetriedTick(b, released, b.current, b.current)
}

func testStoredMissedTicks(d *deployment, b backend, released command) {
	d.checkMissedTicks(b, released, released, b.current)
}

func testStoredSchedule(d *deployment, b backend, released command) {
	d.checkMovedJob(released, b.current)
}

// testStoredRun kills a replica during a run, whose tick must run again.
func testStoredRun(d *deployment, b backend, _ command) {
	released, current := build(d.T, b.commit, "scheduler")
	gate := filepath.Join(d.TempDir(), "gate")
	testutil.Must(d, os.WriteFile(gate, nil, 0o600))
	old := d.follow(d.program(released, b.kind, b.hosts, b.name, d.name, gate))
	interrupted := d.awaitEvent(old, "tick")
	old.Kill()

	next := d.follow(d.program(current, b.kind, b.hosts, b.name, d.name, gate))
	if repeated := d.awaitEvent(next, "tick"); repeated.number != interrupted.number {
		d.Errorf("tick %d follows the interrupted tick %d", repeated.number, interrupted.number)
	}
}

// testStoredJobPause covers the second format of a job's record.
func testStoredJobPause(d *deployment, b backend, released command) {
	want := func(version command, output string) {
		d.Helper()
		if out, status := d.runOnce(version, d.name, "1s", "printf ran"); out != output || status != 0 {
			d.Fatalf("%s printed %q with status %d, want %q", version[0], out, status, output)
		}
	}
	want(released, "ran")
	testutil.Must(d, d.tenure(released.with("job", "pause", d.name)).Run())

	time.Sleep(time.Second) // A tick passes.
	want(b.current, "")
	testutil.Must(d, d.tenure(b.current.with("job", "resume", d.name)).Run())
	time.Sleep(time.Second)
	want(b.current, "ran")
}

func testStoredObjects(t *testing.T, commit string) {
	endpoint := createBucket(t)
	released, current := build(t, commit, "objects")
	d := &deployment{T: t, name: uniqueName()}
	old := d.openFence(released, endpoint)
	old.want("takeover 1", "ok")
	old.want("put op1 x a", "accepted")
	old.want("put op2 ü/y b", "accepted")
	old.want("put op3 x c", "accepted")
	old.want("takeover 2", "ok")
	old.want("cleanup", "0") // It only lists the garbage.
	old.process.Kill()

	time.Sleep(3 * time.Second) // Grace, and the rounding of the store's times.
	next := d.openFence(current, endpoint)
	next.want("read", "2 abc x=c ü/y=b")
	next.want("takeover 3", "ok")
	next.want("cleanup", "1")
	next.want("put op1 x repeated", "duplicate")
	next.want("put op4 z d", "accepted")
	next.want("read", "3 abcd x=c z=d ü/y=b")
}
