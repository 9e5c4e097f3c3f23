//go:build linux

package journal

import (
	"errors"
	"testing"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

// After three new journals, a takeover expects another one and does not read its state.
func TestTakeOverThatExpectsANewJournal(t *testing.T) {
	f := newFixture(t, "CREATE TABLE ks.a (k text PRIMARY KEY, v int)")
	_, err := f.takeOver(f.journal(f.db, "a"), 5).WriteCheckpoint(f.Context(), "42", cassandra.CQL("UPDATE a SET v = 1 WHERE k = 'k'"))
	testutil.Must(t, err)
	j := f.journal(f.db, "a")
	expectNew := func(names ...string) {
		for _, name := range names {
			_, err := j.TakeOverAs(f.Context(), stamp(1), name)
			testutil.Must(t, err)
		}
	}

	expectNew("a", "b", "c")
	if _, err := j.TakeOverAs(f.Context(), stamp(4), "r"); !errors.Is(err, fence.ErrStale) {
		t.Errorf("a takeover with a lower token returned %v", err)
	}

	expectNew("d", "e", "f")
	if _, err := j.TakeOverAs(f.Context(), stamp(2), "d"); err != nil {
		t.Errorf("a second takeover of a journal that has only a fence returned %v", err)
	}

	expectNew("g", "h", "i")
	f.exec("DELETE fence, fence_seq, fence_batch FROM ks.tenure_journal WHERE journal = 'r' IF EXISTS")
	if got := f.takeOver(j, 6).Checkpoint(); got != "42" {
		t.Errorf("after the fence was deleted, the checkpoint is %q, want 42", got)
	}
}
