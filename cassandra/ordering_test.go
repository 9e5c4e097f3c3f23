package cassandra

import (
	"errors"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestOrdering(t *testing.T) {
	at := func(token ownership.Token, bits int) *Ordering {
		o, err := NewOrdering(fence.Stamp{Token: token}, bits)
		if err != nil {
			t.Fatal(err)
		}
		return o
	}
	next := func(o *Ordering) int64 {
		n, err := o.Next()
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	// All of a token are below all of the next, and none is given twice.
	o := at(1, 2)
	for want := int64(4); want < 8; want++ {
		if got := next(o); got != want {
			t.Errorf("%d, want %d", got, want)
		}
	}
	for range 3 {
		if n, err := o.Next(); !errors.Is(err, ErrOrderExhausted) {
			t.Errorf("%d, %v; want none left", n, err)
		}
	}
	if got := next(at(2, 2)); got != 8 {
		t.Errorf("the first of the next token is %d, want 8", got)
	}
	if got := next(at(math.MaxInt64>>10, 10)); got != math.MaxInt64&^1023 {
		t.Errorf("the first of the largest token is %d", got)
	}
	o = at(3, 20)
	var mu sync.Mutex
	var all []int64
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 100 {
				n, err := o.Next()
				if err != nil {
					t.Error(err)
				}
				mu.Lock()
				all = append(all, n)
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	slices.Sort(all)
	if len(slices.Compact(all)) != 800 || all[0] != 3<<20 {
		t.Errorf("%d different of 800, from %d", len(slices.Compact(all)), all[0])
	}
	for _, c := range []struct {
		token ownership.Token
		bits  int
		want  string
	}{
		{0, 10, "Stamp.Token is 0"}, {-1, 0, "bits is 0: it must be from 1 to 62"}, {1, 63, "bits is 63"},
		{math.MaxInt64>>10 + 1, 10, "must fit into 53 bits when the sequence uses 10"}, {2, 62, "must fit into 1 bits"},
	} {
		if _, err := NewOrdering(fence.Stamp{Token: c.token}, c.bits); !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("token %d, %d bits: %v; want %q", c.token, c.bits, err, c.want)
		}
	}
}

// A late write of an older token loses, and only against what was written to the
// same cell: that is why it is no fence.
func TestOrderingOfWrites(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := cqlfake.Start(t, cqlfake.Options{})
		s := session(t, c, Config{Keyspace: "app"})
		execute(t, s, "CREATE KEYSPACE app WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
		execute(t, s, "CREATE TABLE app.plain (id int PRIMARY KEY, v text, w text)")
		older, _ := NewOrdering(fence.Stamp{Token: 1}, 40)
		newer, _ := NewOrdering(fence.Stamp{Token: 2}, 40)
		write := func(o *Ordering, cql string, args ...any) {
			t.Helper()
			ts, err := o.Next()
			if err != nil {
				t.Fatal(err)
			}
			if err := s.Query(cql, args...).WithTimestamp(ts).Exec(); err != nil {
				t.Fatal(err)
			}
		}
		write(older, "UPDATE app.plain SET v = ? WHERE id = 1", "first")
		write(newer, "UPDATE app.plain SET v = ? WHERE id = 1", "newer")
		write(older, "UPDATE app.plain SET v = ?, w = ? WHERE id = 1", "late", "late")
		var v, w string
		if err := s.Query("SELECT v, w FROM app.plain WHERE id = 1").Scan(&v, &w); err != nil || v != "newer" || w != "late" {
			t.Errorf("v is %q, w is %q, %v; want newer, and late where nobody newer wrote", v, w, err)
		}
		write(newer, "DELETE FROM app.plain WHERE id = 1")
		write(older, "INSERT INTO app.plain (id, v) VALUES (1, 'late')")
		if err := s.Query("SELECT v FROM app.plain WHERE id = 1").Scan(&v); err == nil {
			t.Errorf("a late write came back as %q after the deletion", v)
		}
	})
}
