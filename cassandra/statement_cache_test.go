package cassandra

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// numbers returns a list of about 6 kB that starts with first.
func numbers(first string) string { return first + strings.Repeat(", 17", 1500) }

// bytesKept returns the memory that only the statement cache of a new journal keeps after use has returned.
func (s journalFixture) bytesKept(use func(*binder.Binder)) int {
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // The second one empties the pools.
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	w := s.own(1)
	use(w.binder)
	with := heap()
	*s.j.statements = binder.Cache{}
	*w.binder = binder.Binder{}
	return with - heap()
}

// wantKept binds different texts, which have one marker each.
func wantKept(t *testing.T, texts, maxBytes int, text func(i int) string) {
	withWideTable(t, func(s journalFixture) {
		kept := s.bytesKept(func(b *binder.Binder) {
			for i := range texts {
				_, err := b.Bind(s.Context(), text(i), []any{1})
				testutil.Must(s, err)
			}
		})
		testutil.Figure(s, "%d texts keep %d kB", texts, kept>>10)
		if kept > maxBytes {
			s.Errorf("%d texts keep %d bytes, want at most %d", texts, kept, maxBytes)
		}
	})
}

func setOfLiterals(i int) string {
	return "UPDATE wide SET s = {" + numbers(fmt.Sprint(i)) + "} WHERE k = ? AND c = 1"
}

func listOfLiterals(i int) string {
	return "DELETE FROM wide WHERE k = ? AND c IN (" + numbers(fmt.Sprint(i)) + ")"
}

func TestCachedLiteralsKeepLittleMoreThanTheirTexts(t *testing.T) {
	testutil.SkipIfShort(t)
	wantKept(t, 20, 3<<20, setOfLiterals)
	wantKept(t, 20, 3<<20, listOfLiterals)
	t.Run("300 texts", func(t *testing.T) {
		testutil.FullOnly(t)
		wantKept(t, 300, 13<<20, setOfLiterals)
		wantKept(t, 300, 13<<20, listOfLiterals)
	})
}

func TestStatementCacheIsBoundedInBytes(t *testing.T) {
	testutil.SkipIfShort(t)
	const limit = 36 << 20 // The allocator rounds up.
	wantKept(t, 300, limit, func(i int) string { return fmt.Sprintf("DELETE FROM wide WHERE k = ? -- %200000d", i) })
	t.Run("a marker among literals", func(t *testing.T) {
		testutil.FullOnly(t)
		wantKept(t, 300, limit, func(i int) string {
			return "DELETE FROM wide WHERE k = 1 AND c IN (" + numbers(fmt.Sprint("?, ", i)) + ")"
		})
	})
}

func withWideTable(t *testing.T, test func(journalFixture)) {
	withJournal(t, func(s journalFixture) {
		execute(s.T, s.session, "CREATE TABLE app.wide (k int, c int, s set<int>, PRIMARY KEY (k, c))")
		var err error
		s.j, err = NewJournal(s.Context(), s.session, JournalConfig{Keyspace: "app", Tables: []string{"wide"}})
		testutil.Must(s, err)
		test(s)
	})
}

func TestLargeStatementsStayCached(t *testing.T) {
	testutil.FullOnly(t)
	withWideTable(t, func(s journalFixture) {
		b := s.own(1).binder
		bindAll := func() {
			for i := range 300 {
				_, err := b.Bind(s.Context(), setOfLiterals(i), []any{1})
				testutil.Must(s, err)
			}
		}
		bindAll()
		time.Sleep(time.Minute) // A text that is not cached now needs a read of the schema version.
		requests := s.c.Inject(cqlfake.Fault{Kind: cqlfake.Statements | cqlfake.KindPrepare, Times: -1})
		bindAll()
		if requests.Hits() > 0 {
			s.Errorf("binding the texts again took %d requests", requests.Hits())
		}
	})
}
