package cassandra

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/memory"
)

// shelf is a fenced table in memory, in virtual time, with a writer to one of its
// partitions under token 1.
type shelf struct {
	*testing.T
	c       *cqlfake.Cluster
	session *gocql.Session
	f       *Fence
	w       *Writer

	mu      sync.Mutex
	batches [][]string // values of v in each batch that arrived
}

const shelfTable = `CREATE TABLE app.shelf (id text, k int, v text, n int, total int STATIC, PRIMARY KEY (id, k))`

// onShelf runs a test in a bubble of testing/synctest.
func onShelf(t *testing.T, change func(*FenceConfig), test func(*shelf)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // what gocql leaves behind
		s := &shelf{T: t, c: cqlfake.Start(t, cqlfake.Options{Nodes: 3})}
		cfg := threefold()
		s.session = session(t, s.c, cfg)
		execute(t, s.session, "CREATE KEYSPACE app WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}")
		execute(t, s.session, shelfTable)
		execute(t, s.session, AddColumns("app", "shelf"))
		execute(t, s.session, "CREATE TABLE app.shop (id text, k text, v text, PRIMARY KEY (id, k))")
		execute(t, s.session, AddColumns("app", "shop"))
		execute(t, s.session, AddOperationColumns("app", "shop"))
		fc := FenceConfig{Keyspace: "app", Table: "shelf", MaxWriteBytes: 2 * MaxQueuedBytes}
		if change != nil {
			change(&fc)
		}
		var err error
		if s.f, err = NewFence(t.Context(), s.session, fc); err != nil {
			t.Fatal(err)
		}
		s.w = s.takeOver(1)
		s.slow(10 * time.Millisecond)
		s.c.Observe(s.note)
		test(s)
		s.c.Observe(nil)
		s.c.Heal()
	})
}

func (s *shelf) takeOver(token ownership.Token) *Writer {
	s.Helper()
	w, err := s.f.TakeOverAs(s.Context(), fence.Stamp{Resource: "r", Owner: "o", Token: token}, "a")
	if err != nil {
		s.Fatal(err)
	}
	return w
}

// slow makes every batch take its time.
func (s *shelf) slow(d time.Duration) *cqlfake.Injection {
	return s.c.Inject(cqlfake.Fault{Kind: cqlfake.KindBatch, Times: -1, AnswerDelay: d})
}

// fail puts a fault before all others.
func (s *shelf) fail(f cqlfake.Fault) *cqlfake.Injection {
	f.Kind = cqlfake.KindBatch
	s.c.Heal()
	i := s.c.Inject(f)
	s.slow(10 * time.Millisecond)
	return i
}

func (s *shelf) note(r cqlfake.Request) {
	if r.Kind != cqlfake.KindBatch || r.Answered {
		return
	}
	var rows []string
	for _, st := range r.Statements {
		for _, v := range st.Values {
			if v.Name == "v" {
				rows = append(rows, string(v.Bytes))
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.batches = append(s.batches, rows)
}

// sizes returns how many rows each batch had, and forgets them.
func (s *shelf) sizes() []int {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []int
	for _, b := range s.batches {
		list = append(list, len(b))
	}
	s.batches = nil
	return list
}

func put(k int, v string) Statement {
	return CQL("INSERT INTO app.shelf (id, k, v) VALUES (?, ?, ?)", "a", k, v)
}

// told is what a caller heard.
type told struct {
	fence.Verdict
	err error
}

func (s *shelf) write(ctx context.Context, st ...Statement) told {
	v, err := s.w.Write(ctx, st...)
	return told{v, err}
}

func (s *shelf) want(got told, v fence.Verdict, is error) {
	s.Helper()
	if got.Verdict != v || !errors.Is(got.err, is) || (got.err == nil) != (v == fence.Accepted || v == fence.Duplicate) {
		s.Errorf("%v, %v; want %v, %v", got.Verdict, got.err, v, is)
	}
}

// rows reads the partition: v by k.
func (s *shelf) rows() map[int]string {
	s.Helper()
	iter := s.session.Query("SELECT k, v FROM app.shelf WHERE id = 'a'").Iter()
	got := map[int]string{}
	var k *int
	var v *string
	for iter.Scan(&k, &v) {
		if k != nil && v != nil {
			got[*k] = *v
		}
		k, v = nil, nil
	}
	if err := iter.Close(); err != nil {
		s.Fatal(err)
	}
	return got
}

// at starts a call and waits until it cannot go on by itself.
func (s *shelf) at(f func() told) <-chan told {
	done := make(chan told, 1)
	go func() { done <- f() }()
	synctest.Wait()
	return done
}

// A write that is alone is sent at once. While a batch is under way the next ones
// gather, and then go together.
func TestGroupsGather(t *testing.T) {
	onShelf(t, nil, func(s *shelf) {
		start := time.Now()
		s.want(s.write(s.Context(), put(0, "x")), fence.Accepted, nil)
		if took := time.Since(start); took != 10*time.Millisecond {
			s.Errorf("a lone write took %v, its batch 10ms", took)
		}
		var all []<-chan told
		for k := range 6 {
			all = append(all, s.at(func() told { return s.write(s.Context(), put(k+1, "y")) }))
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
	onShelf(t, nil, func(s *shelf) {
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
		if took := time.Since(start); took > 20*time.Millisecond+maxLinger {
			s.Errorf("two lone writes took %v", took)
		}
	})
}

// All statements of a batch have one timestamp. So writes to one row are never in
// one batch, and take effect in the order in which they came; the others do not
// wait for that.
func TestGroupsKeepTheOrderOfARow(t *testing.T) {
	onShelf(t, nil, func(s *shelf) {
		first := s.at(func() told { return s.write(s.Context(), put(0, "first")) })
		calls := []Statement{
			put(1, "z"),
			CQL("DELETE FROM app.shelf WHERE id = ? AND k = ?", "a", 1),
			put(1, "a"),
			put(2, "other"),
			CQL("UPDATE app.shelf SET total = ? WHERE id = ?", 7, "a"),
			CQL("UPDATE app.shelf SET total = ? WHERE id = ?", 5, "a"),
			CQL("INSERT INTO app.shelf (id, k, v, total) VALUES (?, ?, ?, ?)", "a", 3, "both", 6),
		}
		var all []<-chan told
		for _, c := range calls {
			all = append(all, s.at(func() told { return s.write(s.Context(), c) }))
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
		onShelf(t, nil, func(s *shelf) {
			args := []any{"a", 5}[:strings.Count(cql, "?")+strings.Count(cql, ":")]
			if strings.Contains(cql, "'a', ?") {
				args = []any{5}
			}
			var all []<-chan told
			all = append(all, s.at(func() told { return s.write(s.Context(), put(0, "first")) }))
			all = append(all, s.at(func() told { return s.write(s.Context(), put(1, "x")) }))
			all = append(all, s.at(func() told { return s.write(s.Context(), CQL(cql, args...)) }))
			all = append(all, s.at(func() told { return s.write(s.Context(), put(9, "y")) }))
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
	onShelf(t, nil, func(s *shelf) {
		large := strings.Repeat("x", maxGroupBytes/3)
		var all []<-chan told
		for k := range 8 {
			all = append(all, s.at(func() told { return s.write(s.Context(), put(k, large)) }))
		}
		for k := range maxGroupRows + 10 {
			all = append(all, s.at(func() told { return s.write(s.Context(), put(100+2*k, "x"), put(101+2*k, "x")) }))
		}
		for _, a := range all {
			s.want(<-a, fence.Accepted, nil)
		}
		for i, n := range s.sizes() {
			if i > 0 && i < 4 && n > 254 || n > maxGroupRows {
				s.Errorf("batch %d has %d rows", i, n)
			}
		}
		if len(s.rows()) != 8+2*(maxGroupRows+10) {
			s.Errorf("%d rows", len(s.rows()))
		}
	})
}

// A newer owner ends all that wait, and every later write, without a request.
func TestStaleGroup(t *testing.T) {
	onShelf(t, nil, func(s *shelf) {
		s.takeOver(2)
		var all []<-chan told
		for k := range 5 {
			all = append(all, s.at(func() told { return s.write(s.Context(), put(k, "late")) }))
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
	onShelf(t, nil, func(s *shelf) {
		var all []<-chan told
		for _, c := range [][]Statement{
			{put(0, "first")},
			{put(1, "a")},
			{put(1, "b"), put(2, "b")}, // waits for the one before
			{put(2, "c")},              // must wait for b
			{put(3, "d")},
		} {
			all = append(all, s.at(func() told { return s.write(s.Context(), c...) }))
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
	onShelf(t, nil, func(s *shelf) {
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
		a := s.at(func() told {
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
