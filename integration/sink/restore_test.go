//go:build linux

package sink_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/cqlbackup"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// The first restore follows the manual. The second has no positions, and no pause or write reveals it.
func TestRestoreUnderARunningSink(t *testing.T) {
	for _, layout := range []layout{journaled, together, spread} {
		t.Run(string(layout), func(t *testing.T) {
			if layout != journaled {
				cluster.FullOnly(t)
			}
			b := newBed(t, layout)
			t.Parallel()
			s := &staff{t: t, bed: b, told: map[string]int{}, restores: true}
			defer s.logIfFailed()
			s.start(0)
			log := b.claimsLog(t)
			b.pay(t, t.Context(), plan{seed: 1, payments: 120})
			b.awaitExactLedger(t)
			restore := cqlbackup.Take(t, b.db, b.tables()...)
			b.pay(t, t.Context(), plan{seed: 2, payments: 120})
			b.awaitExactLedger(t)

			b.setPaused(t, log, true) // A restore on Cassandra is not atomic.
			restore()
			b.setPaused(t, log, false)
			b.awaitExactLedger(t)

			cqlbackup.Truncate(t, b.db, b.tables()...)
			b.seekMissingPositionsToStart(t, log)
			b.awaitExactLedger(t)
		})
	}
}

func (b *bed) awaitExactLedger(t *testing.T) {
	t.Helper()
	want := b.sent(t, t.Context())
	testutil.Await(t, 2*time.Minute, func() error {
		if damage := b.audit(t, t.Context(), want); len(damage) > 0 {
			return fmt.Errorf("%d rows are wrong, such as %s", len(damage), damage[0])
		}
		return nil
	})
	b.awaitNoLag(t)
}

func (b *bed) partitionNames() (names []string) {
	for partition := range partitions {
		names = append(names, fmt.Sprint(b.spec.topic(), "/", partition))
	}
	return names
}

func awaitStatus(t *testing.T, log sinkctl.Log, name string, state sinkctl.State) (status *sinkctl.Status) {
	t.Helper()
	testutil.Until(t, 2*time.Minute, name+" is "+string(state), func() bool {
		status = sinkctl.StatusOf(log, name)
		return status != nil && status.State == state
	})
	return status
}

func (b *bed) setPaused(t *testing.T, log sinkctl.Log, paused bool) {
	want := sinkctl.Running
	if paused {
		want = sinkctl.Paused
	}
	for _, name := range b.partitionNames() {
		testutil.Must(t, sinkctl.PutPause(t.Context(), log, name, sinkctl.Pause{Paused: paused}))
		awaitStatus(t, log, name, want)
	}
}

func (b *bed) seekMissingPositionsToStart(t *testing.T, log sinkctl.Log) {
	for _, name := range b.partitionNames() {
		status := awaitStatus(t, log, name, sinkctl.Blocked)
		seek := sinkctl.NewRequest(sinkctl.Seek, name, "operator")
		seek.From = *status.Position
		seek.Change = status.Change
		seek.TopicID = status.Position.TopicID
		seek.ToStart = true
		testutil.Must(t, sinkctl.Put(t.Context(), log, seek))
	}
}

// TRUNCATE keeps the writes that arrive while it runs. So the position of a busy partition can outlast its fence and its rows.
func TestTruncationUnderABusySinkBlocks(t *testing.T) {
	cluster.FullOnly(t)
	for _, layout := range []layout{journaled, together, spread} {
		t.Run(string(layout), func(t *testing.T) {
			b := newBed(t, layout)
			s := &staff{t: t, bed: b, told: map[string]int{}, restores: true}
			defer s.logIfFailed()
			s.start(0)
			log := b.claimsLog(t)
			b.pay(t, t.Context(), plan{seed: 1, payments: 120})
			b.awaitExactLedger(t)
			var paying sync.WaitGroup
			defer paying.Wait()
			paying.Go(func() { b.pay(t, t.Context(), plan{seed: 2, payments: 20_000, length: 15 * time.Second}) })
			testutil.Until(t, time.Minute, "the sink is busy", func() bool { return b.positions(t.Context())[0] > 200 })
			cqlbackup.Truncate(t, b.db, b.tables()...)
			for _, name := range b.partitionNames() {
				awaitStatus(t, log, name, sinkctl.Blocked)
			}
			paying.Wait()

			cqlbackup.Truncate(t, b.db, b.tables()...) // The blocked sink writes nothing now.
			b.seekMissingPositionsToStart(t, log)
			b.awaitExactLedger(t)
		})
	}
}

func (b *bed) tables() []string {
	return []string{b.spec.Keyspace + ".ledger", b.spec.Keyspace + ".tenure_offset", b.spec.Keyspace + ".tenure_journal"}
}

func (b *bed) claimsLog(t *testing.T) sinkctl.Log {
	observer, err := kafka.NewObserver(t.Context(), b.spec.Kafka, b.spec.brokers(nil)...)
	testutil.Must(t, err)
	t.Cleanup(func() { _ = observer.Close(context.Background()) })
	return access.Of(observer).SinkControl()
}
