//go:build linux

package locks_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// compactEagerly makes the brokers compact the claims log, and drop its tombstones, within seconds.
func (g *group) compactEagerly() {
	g.t.Helper()
	var settings []kadm.AlterConfig
	for name, value := range map[string]string{"segment.ms": "200", "delete.retention.ms": "1000", "min.cleanable.dirty.ratio": "0"} {
		settings = append(settings, kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: &value})
	}
	altered, err := g.admin.AlterTopicConfigs(bounded(g.t), settings, g.cfg.ClaimsTopic)
	testutil.Must(g.t, err)
	testutil.Must(g.t, altered[0].Err)
}

// awaitCompacted waits until no record of the claims log matches. Only an append closes a segment, so p keeps locking.
func (g *group) awaitCompacted(p *process, matches func(*kgo.Record) bool) {
	g.t.Helper()
	testutil.Await(g.t, patience, func() error {
		lockInTurn("filler", p)
		time.Sleep(200 * time.Millisecond)
		records := g.read(g.cfg.ClaimsTopic)
		if i := slices.IndexFunc(records, matches); i >= 0 {
			return fmt.Errorf("the claims log still has %s = %s at offset %d", records[i].Key, records[i].Value, records[i].Offset)
		}
		return nil
	})
}

// Compaction removes every record of released names, and changes neither a long-lived holder nor its queue.
func TestCompaction(t *testing.T) {
	cluster.FullOnly(t)
	g := parallelGroup(t)
	g.compactEagerly()
	holder := g.start("holder")
	first := g.start("first")
	second := g.start("second")
	lockInTurn("kept", first, second)
	held := holder.acquire("kept")
	next := first.enqueue("kept")
	last := second.enqueue("kept")

	from := g.end(g.cfg.ClaimsTopic)
	passing := g.start("passing")
	for i := range 50 {
		lockInTurn(fmt.Sprint("released-", i), passing, holder)
	}
	testutil.Must(t, passing.Close(bounded(t)))
	to := g.end(g.cfg.ClaimsTopic)
	g.awaitCompacted(holder, func(r *kgo.Record) bool {
		named := bytes.Contains(slices.Concat(r.Key, r.Value), []byte("released-"))
		return named || isRequest(r) && from <= r.Offset && r.Offset < to
	})
	testutil.Figure(t, "%d of %d records remain", len(g.read(g.cfg.ClaimsTopic)), g.end(g.cfg.ClaimsTopic))

	testutil.Must(t, held.Ensure(0))
	newcomer := g.start("newcomer")
	newcomer.wantHolder(held)
	if waiters, err := newcomer.waiters("kept"); err != nil || !slices.Equal(waiters, []string{"first", "second"}) {
		t.Errorf("a new process lists the waiters %v (%v), want first and second", waiters, err)
	}
	lockInTurn("released-0", newcomer)
	latest := newcomer.enqueue("kept")
	holder.release(held)
	first.release(next.granted())
	second.release(last.granted())
	latest.granted()
}

// A process is cut off until the tombstone of a request that it has read is gone. It must not wait behind that request.
func TestReaderMissesTombstone(t *testing.T) {
	cluster.FullOnly(t)
	g := parallelGroup(t)
	g.compactEagerly()
	holder := g.start("holder")
	away := g.start("away")
	held := holder.acquire("lock")
	request := g.lastRequest()
	next := away.enqueue("lock")

	cut := away.proxy.Add(dropRequests)
	lockInTurn("filler", holder) // answers the fetch that was already at the broker
	time.Sleep(time.Second)
	holder.release(held)
	g.awaitCompacted(holder, func(r *kgo.Record) bool { return bytes.Equal(r.Key, request.Key) })
	cut.Remove()
	away.release(next.granted())
	lockInTurn("lock", holder, away)
}

// Compaction keeps only the copy of the holder's request, which is behind the waiter's. Processes that start afterwards
// cannot see that the holder was first, so their Holder is wrong until the release. Nobody is let in beside the holder.
func TestCompactionOfDuplicate(t *testing.T) {
	cluster.FullOnly(t)
	g := parallelGroup(t)
	g.compactEagerly()
	holder := g.start("holder")
	waiter := g.start("waiter")
	held := holder.acquire("lock")
	original := g.lastRequest()
	next := waiter.enqueue("lock")
	g.appendCopy(original)
	g.awaitCompacted(waiter, func(r *kgo.Record) bool { return r.Offset == original.Offset })

	newcomer := g.start("newcomer")
	last := newcomer.enqueue("lock")
	next.wantWaiting(time.Second)
	testutil.Must(t, held.Ensure(0))
	holder.release(held)
	waiter.release(next.granted())
	last.granted()
}
