//go:build !race

package engine

import (
	"flag"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

var garbage = flag.Int("garbage", 40_000, "how many statements TestMemoryIsBounded carries out; by a million the bounds must be the same")

// Any number of statements on the same few keys, or on ever new ones that are
// deleted or expire, leaves no more behind than some thousands.
func TestMemoryIsBounded(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, next := range map[string]func(i int) (text string, values []any){
		"same keys": func(i int) (string, []any) {
			p, c := i/16%50, i/16/50%3
			switch i % 16 {
			case 0:
				return "INSERT INTO t (p, c, v) VALUES (?, ?, ?)", []any{p, c, i}
			case 1:
				return "INSERT INTO t (p, c, v) VALUES (?, ?, ?) USING TTL 5", []any{p, c, i}
			case 2:
				return "UPDATE t SET l = l + ? WHERE p = ? AND c = ?", []any{[]int{i}, p, c}
			case 3:
				return "UPDATE t SET l = l - ? WHERE p = ? AND c = ?", []any{[]int{i - 1}, p, c}
			case 4:
				return "UPDATE t SET m[?] = 1, e = e + {1, 2} WHERE p = ? AND c = ?", []any{i % 10, p, c}
			case 5:
				return "DELETE m, e FROM t WHERE p = ? AND c = ?", []any{p, c}
			case 6:
				return "DELETE FROM t WHERE p = ? AND c > ?", []any{p, c}
			case 7:
				return "DELETE FROM t WHERE p = ? AND c = ?", []any{p, c}
			case 8:
				return "UPDATE t SET v = ? WHERE p = ? AND c = ?", []any{i, p, c}
			case 9:
				return "UPDATE t SET l = ? WHERE p = ? AND c = ?", []any{[]int{i, 7}, p, c}
			case 10:
				return "INSERT INTO t (p, c, v) VALUES (?, ?, ?) IF NOT EXISTS USING TTL 5", []any{p, c, i}
			case 11:
				return "DELETE FROM t WHERE p = ? AND c = ? IF EXISTS", []any{p, c}
			case 12:
				return "DELETE FROM t WHERE p = ?", []any{p / 10} // most are never deleted
			}
			return "UPDATE t USING TTL 5 SET v = ? WHERE p = ? AND c = ?", []any{i, p, c}
		},
		"new keys": func(i int) (string, []any) {
			switch {
			case i%100 == 0:
				return "DELETE FROM t WHERE p = ? AND c > ? AND c < ?", []any{1, i, i + 200}
			case i%4 == 0:
				return "INSERT INTO t (p, c, v) VALUES (?, ?, 1) IF NOT EXISTS USING TTL 1", []any{i, i}
			case i%4 == 1:
				return "DELETE FROM t WHERE p = ? AND c = ?", []any{i, i}
			case i%4 == 2:
				return "UPDATE t SET e = e - ? WHERE p = ? AND c = ?", []any{[]int{i}, 2, 2}
			}
			return "INSERT INTO t (p, c, v) VALUES (?, ?, 1) USING TTL 2", []any{1, i}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := keyspaceAndTable(t, garbageTable)
			prepared := map[string]*Statement{}
			now := time.Unix(1_700_000_000, 0)
			most := 0
			for i := range *garbage {
				now = now.Add(10 * time.Millisecond)
				text, values := next(i)
				st := prepared[text]
				if st == nil {
					var err error
					if st, err = e.Prepare("k", text); err != nil {
						t.Fatalf("%s: %v", text, err)
					}
					prepared[text] = st
				}
				bound := make([]Value, len(values))
				for k, v := range values {
					b, err := Encode(st.Variables[k].Type, v)
					if err != nil {
						t.Fatal(err)
					}
					bound[k].Bytes = b
				}
				if _, err := e.Execute(Request{Statements: []Bound{{st, bound}}, Now: now, Consistency: 1}); err != nil {
					t.Fatalf("%s: %v", text, err)
				}
				if i%5000 == 0 {
					most = max(most, e.spaces["k"].tables["t"].count())
					e.Purge(now)
				}
			}
			t.Logf("at most %d rows, ranges and elements were held", most)
			// A grace is 10,000 statements here. As many may come before a purge, which may
			// be the first to notice; a statement leaves two things at most.
			if most > 70_000 {
				t.Errorf("%d rows, ranges and elements were held at a time", most)
			}
			if name == "same keys" {
				e.spaces["k"].tables["t"].purge(now.Unix())
				if n := e.spaces["k"].tables["t"].count(); n > 3000 {
					t.Errorf("%d rows, ranges and elements are left", n)
				}
			}
		})
	}
}
