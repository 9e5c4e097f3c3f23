package cassandra

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/memory"
)

// A write that is alone is sent at once. While a batch is under way the next ones
// gather, and then go together.
func TestGroupsGather(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		start := time.Now()
		s.want(s.write(s.Context(), put(0, "x")), fence.Accepted, nil)
		if took := time.Since(start); took != 10*time.Millisecond {
			s.Errorf("a lone write took %v, its batch 10ms", took)
		}
		var all []<-chan writeResult
		for k := range 6 {
			all = append(all, s.start(func() writeResult { return s.write(s.Context(), put(k+1, "y")) }))
		}
		for _, a := range all {
			s.want(<-a, fence.Accepted, nil)
		}
		if got := fmt.Sprint(s.sizes()); got != "[1 1 5]" {
			s.Errorf("batches of %s rows, want [1 1 5]", got)
		}
		if got := s.rows(); len(got) != 7 {
			s.Errorf("the partition holds %v", got)
		}
	})
}

// Writers that go on and on find themselves in full groups, because the first of
// them waits a moment for the others.
func TestGroupsFillUp(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		const writers, writes = 64, 20
		var wg sync.WaitGroup
		for i := range writers {
			wg.Go(func() {
				for n := range writes {
					s.want(s.write(s.Context(), put(i*writes+n, "x")), fence.Accepted, nil)
				}
			})
		}
		wg.Wait()
		// The first group is one write, and the last one what that writer has left.
		if got := s.sizes(); len(got) > writes+3 {
			s.Errorf("%d batches for %d times %d writes: %v", len(got), writers, writes, got)
		}
		// Those who were waited for have gone: one linger, and no more.
		start := time.Now()
		s.want(s.write(s.Context(), put(0, "x")), fence.Accepted, nil)
		s.want(s.write(s.Context(), put(0, "x")), fence.Accepted, nil)
		if took := time.Since(start); took > 20*time.Millisecond+groupcommit.MaxLinger {
			s.Errorf("two lone writes took %v", took)
		}
	})
}

// All statements of a batch have one timestamp. So writes to one row are never in
// one batch, and take effect in the order in which they came; the others do not
// wait for that.
func TestGroupsKeepTheOrderOfARow(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		first := s.start(func() writeResult { return s.write(s.Context(), put(0, "first")) })
		calls := []Statement{
			put(1, "z"),
			CQL("DELETE FROM app.shelf WHERE id = ? AND k = ?", "a", 1),
			put(1, "a"),
			put(2, "other"),
			CQL("UPDATE app.shelf SET total = ? WHERE id = ?", 7, "a"),
			CQL("UPDATE app.shelf SET total = ? WHERE id = ?", 5, "a"),
			CQL("INSERT INTO app.shelf (id, k, v, total) VALUES (?, ?, ?, ?)", "a", 3, "both", 6),
		}
		var all []<-chan writeResult
		for _, c := range calls {
			all = append(all, s.start(func() writeResult { return s.write(s.Context(), c) }))
		}
		for _, a := range append(all, first) {
			s.want(<-a, fence.Accepted, nil)
		}
		if got := fmt.Sprint(s.rows()); got != "map[0:first 1:a 2:other 3:both]" {
			s.Errorf("the partition holds %v", got)
		}
		var total int
		if err := s.session.Query("SELECT total FROM app.shelf WHERE id = 'a' LIMIT 1").Scan(&total); err != nil || total != 6 {
			s.Errorf("total is %d, %v; want 6, that of the last write", total, err)
		}
		// first; then z, other and 7; then the deletion and 5; then a and 6.
		if got := fmt.Sprint(s.sizes()); got != "[1 2 0 2]" {
			s.Errorf("batches of %s rows", got)
		}
	})
}

// What a statement touches that does not bind its whole key, or has a condition,
// is not known: it is sent alone, and nothing overtakes it.
func TestGroupsLeaveAloneWhatTheyCannotJudge(t *testing.T) {
	for _, cql := range []string{
		"INSERT INTO app.shelf (id, k, v) VALUES ('a', 5, 'alone')",
		"INSERT INTO app.shelf (id, k, v) VALUES ('a', ?, 'alone')",
		"INSERT INTO app.shelf (id, k, v) VALUES (?, 5, 'alone')",
		"INSERT INTO app.shelf (id, k, v) VALUES (?, ?, 'alone') IF NOT EXISTS",
		"DELETE FROM app.shelf WHERE id = ? AND k > ?",
	} {
		withFixture(t, nil, func(s *fixture) {
			args := []any{"a", 5}[:strings.Count(cql, "?")+strings.Count(cql, ":")]
			if strings.Contains(cql, "'a', ?") {
				args = []any{5}
			}
			var all []<-chan writeResult
			all = append(all, s.start(func() writeResult { return s.write(s.Context(), put(0, "first")) }))
			all = append(all, s.start(func() writeResult { return s.write(s.Context(), put(1, "x")) }))
			all = append(all, s.start(func() writeResult { return s.write(s.Context(), CQL(cql, args...)) }))
			all = append(all, s.start(func() writeResult { return s.write(s.Context(), put(9, "y")) }))
			for _, a := range all {
				s.want(<-a, fence.Accepted, nil)
			}
			if n := len(s.sizes()); n != 4 {
				s.Errorf("%s\n%d batches, want 4", cql, n)
			}
			if s.rows()[9] != "y" {
				s.Errorf("%s\nthe write after it was done before it", cql)
			}
		})
	}
}

// A group is bounded by rows and by bytes, in the order of arrival.
func TestGroupLimits(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		large := strings.Repeat("x", maxBatchBytes/3)
		var all []<-chan writeResult
		for k := range 8 {
			all = append(all, s.start(func() writeResult { return s.write(s.Context(), put(k, large)) }))
		}
		for k := range maxBatchRows + 10 {
			all = append(all, s.start(func() writeResult { return s.write(s.Context(), put(100+2*k, "x"), put(101+2*k, "x")) }))
		}
		for _, a := range all {
			s.want(<-a, fence.Accepted, nil)
		}
		for i, n := range s.sizes() {
			if i > 0 && i < 4 && n > 254 || n > maxBatchRows {
				s.Errorf("batch %d has %d rows", i, n)
			}
		}
		if len(s.rows()) != 8+2*(maxBatchRows+10) {
			s.Errorf("%d rows", len(s.rows()))
		}
	})
}

// A newer owner ends all that wait, and every later write, without a request.
func TestStaleGroup(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		s.takeOver(2)
		var all []<-chan writeResult
		for k := range 5 {
			all = append(all, s.start(func() writeResult { return s.write(s.Context(), put(k, "late")) }))
		}
		for _, a := range all {
			s.want(<-a, fence.Stale, fence.ErrStale)
		}
		if got := fmt.Sprint(s.sizes()); got != "[1]" {
			s.Errorf("batches of %s rows", got)
		}
		if got := s.rows(); len(got) != 0 {
			s.Errorf("the partition holds %v", got)
		}
		s.idle()
	})
}

// A call that waits for its row holds back those that come after it for a row of
// its own, too: otherwise the later one would be overwritten by the earlier.
func TestGroupsKeepTheOrderOfWhatWaits(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		var all []<-chan writeResult
		for _, c := range [][]Statement{
			{put(0, "first")},
			{put(1, "a")},
			{put(1, "b"), put(2, "b")}, // waits for the one before
			{put(2, "c")},              // must wait for b
			{put(3, "d")},
		} {
			all = append(all, s.start(func() writeResult { return s.write(s.Context(), c...) }))
		}
		for _, a := range all {
			s.want(<-a, fence.Accepted, nil)
		}
		if got := fmt.Sprint(s.rows()); got != "map[0:first 1:b 2:c 3:d]" {
			s.Errorf("the partition holds %s", got)
		}
		if got := fmt.Sprint(s.batches); got != "[[first] [a d] [b b] [c]]" {
			s.Errorf("batches %s", got)
		}
	})
}

// A tenure that ends while a write is under way is no proof that nobody newer is
// at work.
func TestStaleAfterTheTenure(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		own, err := memory.New("worker")
		if err != nil {
			s.Fatal(err)
		}
		defer own.Close(context.Background())
		tenure, err := own.Acquire(s.Context(), "r")
		if err != nil {
			s.Fatal(err)
		}
		if s.w, err = s.f.TakeOver(s.Context(), tenure, "b"); err != nil {
			s.Fatal(err)
		}
		if _, err := s.f.TakeOverAs(s.Context(), fence.Stamp{Resource: "r", Token: 9}, "b"); err != nil {
			s.Fatal(err)
		}
		a := s.start(func() writeResult {
			return s.write(s.Context(), CQL("INSERT INTO app.shelf (id, k, v) VALUES (?, ?, ?)", "b", 1, "x"))
		})
		if err := tenure.Release(s.Context()); err != nil {
			s.Fatal(err)
		}
		got := <-a
		var stale *fence.StaleError
		if s.want(got, fence.Stale, fence.ErrStale); !errors.As(got.err, &stale) || stale.Ahead {
			s.Errorf("%v; want it not to say that the fence is ahead", got.err)
		}
	})
}
