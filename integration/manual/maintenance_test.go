package manual

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// The test is not parallel, because it kills servers that other tests use.
func TestOwnersOutlastMaintenance(t *testing.T) {
	t.Run("cassandra", func(t *testing.T) {
		t.Parallel()
		b := newCassandra(t, lasting)
		leadThroughRestarts(t, b.journalStore(t, nil), b.Cluster, b.heal)
	})
	t.Run("kafka", func(t *testing.T) {
		t.Parallel()
		b := newKafka(t, lasting)
		leadThroughRestarts(t, b.topicStore(t, nil), b.Cluster, b.heal)
	})
}

// leadThroughRestarts kills and restarts each server in turn. One client must write during each outage, and take a lock at the end.
func leadThroughRestarts(t *testing.T, s store, servers *cluster.Cluster, heal func(*testing.T)) {
	servers.StartedOnly(t, "kills servers")
	var l leader
	stop := inBackground(t, func(ctx context.Context) error { return l.run(ctx, s) })
	l.awaitWrites(t)
	for i, node := range servers.Nodes() {
		killed := node.PID()
		testutil.Must(t, node.Kill())
		l.awaitWrites(t)
		heal(t)
		if node.PID() == killed {
			t.Fatalf("node %d was not restarted", i)
		}
	}
	l.awaitWrites(t)
	stop()
	acquire(t, s.own, unique("lock"))

	stored := s.values(l.accepted[len(l.accepted)-1])
	kept := slices.DeleteFunc(stored, func(value string) bool { return slices.Contains(l.unknown, value) })
	wantValues(t, kept, l.accepted...)
}

// A leader writes a new value four times a second, and records the verdicts.
type leader struct {
	mu                sync.Mutex
	attempts          int
	accepted, unknown []string
}

func (l *leader) run(ctx context.Context, s store) error {
	return ownership.Run(ctx, s.own, unique("leader"), func(ctx context.Context, tenure *ownership.Tenure) error {
		write, err := s.takeOver(ctx, tenure)
		for err == nil {
			err = l.writeNext(ctx, write)
			time.Sleep(250 * time.Millisecond)
		}
		return err
	})
}

func (l *leader) writeNext(ctx context.Context, write writer) error {
	l.attempts++
	value := fmt.Sprint(l.attempts)
	verdict, err := write(ctx, value)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		l.accepted = append(l.accepted, value)
	case verdict == fence.Accepted, verdict == fence.Unknown: // An interrupted write to a journal need not be visible yet.
		l.unknown = append(l.unknown, value)
	}
	return err
}

// awaitWrites waits for two accepted writes, so that one of them has started after this call.
func (l *leader) awaitWrites(t *testing.T) {
	t.Helper()
	count := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.accepted)
	}
	before := count()
	testutil.Until(t, patience, "the leader writes", func() bool { return count() >= before+2 })
}
