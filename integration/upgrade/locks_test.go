//go:build linux

package upgrade_test

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// TestVersionsShareALockQueue queues processes of alternating versions. The first holder releases the lock, the second is
// revoked by the other version, and the third crashes.
func TestVersionsShareALockQueue(t *testing.T) {
	onBothBackends(t, func(t *testing.T, b backend) {
		inBothOrders(t, b.released, b.current, func(t *testing.T, first, second command) {
			q := &lockQueue{deployment: &deployment{T: t}, backend: b, resource: uniqueName()}
			for _, version := range []command{first, second, first, second} {
				q.join(version)
			}
			q.handOver(func(holder *locker) { holder.input.Close() })
			q.handOver(func(*locker) { testutil.Must(q, q.tenure(first.with("revoke", "--yes", q.resource)).Run()) })
			q.handOver(func(holder *locker) { holder.Kill() })
		})
	})
}

// locker is a run of the command that holds the lock until its input ends.
type locker struct {
	*process
	owner string
	input io.Closer
}

type lockQueue struct {
	*deployment
	backend  backend
	resource string
	holder   *locker
	token    int64
	waiters  []*locker
}

// join starts a run, and waits until both versions show it at the back of the queue.
func (q *lockQueue) join(version command, flags ...string) {
	const script = `echo held "$TENURE_TOKEN" "$(date +%s%N)"; exec cat`
	l := &locker{owner: uniqueName()}
	const timeout = "--timeout=1h" // It covers the start too, which otherwise gets only 15 s.
	cmd := q.tenure(version.with(timeout, "--owner", l.owner, "run", "--queue").with(flags...).with(q.resource, "--", "sh", "-c", script))
	var err error
	l.input, err = cmd.StdinPipe()
	testutil.Must(q, err)
	l.process = q.follow(cmd)
	if q.holder == nil {
		q.holder = l
		q.token = q.awaitEvent(l.process, "held").number
	} else {
		q.waiters = append(q.waiters, l)
	}
	q.awaitShown(q.backend.commands, q.isShownBy, "holder", q.resource)
}

func (q *lockQueue) isShownBy(r row) bool {
	hasOwner := func(shown any, l *locker) bool { return strings.Contains(fmt.Sprint(shown), l.owner) }
	waiters, _ := r["waiters"].([]any)
	return r.has(row{"token": q.token}) && hasOwner(r["owner"], q.holder) && slices.EqualFunc(waiters, q.waiters, hasOwner)
}

// skipAfter is how long a lock on Cassandra must be vacant before a waiter may claim it out of turn.
const skipAfter = time.Second

// handOver ends the holder's tenure, and checks that the first waiter follows.
func (q *lockQueue) handOver(end func(holder *locker)) {
	q.Helper()
	ending := time.Now()
	end(q.holder)
	var position int
	testutil.Await(q, patience, func() error {
		position = slices.IndexFunc(q.waiters, func(l *locker) bool { return len(q.eventsOf(l.process, "held")) > 0 })
		if position < 0 {
			return errors.New("no waiter has the lock")
		}
		return nil
	})
	q.holder = q.waiters[position]
	q.waiters = slices.Delete(q.waiters, position, position+1)
	held := q.awaitEvent(q.holder.process, "held")
	wait := time.Unix(0, held.at).Sub(ending)
	if held.number <= q.token || wait < 0 {
		q.Fatalf("token %d came %v after the end of token %d", held.number, wait, q.token)
	}
	if position > 0 && (q.backend.kind == "kafka" || wait < skipAfter) {
		q.Fatalf("waiter %d got the lock out of turn, after %v", position+1, wait)
	}
	q.token = held.number
}
