//go:build linux

package sink_test

import (
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// A keyed sink moves to the journal while payments flow. Its last old process is frozen in the middle of a batch, and
// resumes after the move.
func TestMigrationToJournal(t *testing.T) {
	cluster.FullOnly(t)
	b := newBed(t, spread)
	s := &staff{t: t, bed: b, told: map[string]int{}}
	defer s.logIfFailed()
	s.start(0)
	s.awaitMembers(1)
	b.pay(t, t.Context(), plan{seed: 1, payments: 100})
	b.untilDone(t, b.sent(t, t.Context()))
	var paying sync.WaitGroup
	defer paying.Wait()
	payer := *b
	s.now[0].Tell("stop")
	paying.Go(func() { payer.pay(t, t.Context(), plan{seed: 2, payments: 500, length: 10 * time.Second}) })
	s.now[0].Stopped()

	b.spec.Layout = migrating
	s.start(1)
	testutil.Until(t, 2*time.Minute, "all partitions have a checkpoint", func() bool {
		var moved int
		return b.db.Query("SELECT count(checkpoint) FROM "+b.spec.Keyspace+".tenure_journal").Scan(&moved) == nil && moved == partitions
	})
	s.now[0].Thaw()
	s.awaitMembers(2)
	b.pay(t, t.Context(), plan{seed: 3, payments: 300})

	b.spec.Layout = journaled
	s.start(2)
	s.now[0].Leave()
	s.now[1].Leave()
	paying.Wait()
	want := b.sent(t, t.Context())
	b.untilDone(t, want)
	for _, damage := range b.audit(t, t.Context(), want) {
		t.Error(damage)
	}
}
