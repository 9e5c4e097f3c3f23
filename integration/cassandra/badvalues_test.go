package cassandra_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// What only the server can refuse, because of its values or its size, is not
// applied, for sure, and does no harm to the writes that came along.
func TestFenceBadValues(t *testing.T) {
	f := newFenced(t)
	w := f.takeOver(1, f.region, 1)
	insert := "INSERT INTO " + f.cfg.Keyspace + ".shard (region, n, k, v) VALUES (?, ?, ?, ?)"
	many := make([]cassandra.Statement, 1<<16)
	for i := range many {
		many[i] = f.set(f.region, 1, i, "x")
	}
	for name, s := range map[string][]cassandra.Statement{
		"no text":              {f.set(f.region, 1, 1, "\xff\xfe")},
		"no clustering key":    {cassandra.CQL(insert, f.region, 1, nil, "x")},
		"negative TTL":         {cassandra.CQL(insert+" USING TTL ?", f.region, 1, 1, "x", -5)},
		"no text in a set":     {cassandra.CQL("UPDATE "+f.cfg.Keyspace+".shard SET tags = ? WHERE region = ? AND n = 1 AND k = 1", []string{"\xff"}, f.region)},
		"division by zero":     {cassandra.CQL("UPDATE "+f.cfg.Keyspace+".shard SET total = 1 / (int) ? WHERE region = ? AND n = 1", 0, f.region)},
		"TTL of 34 years":      {cassandra.CQL(insert+" USING TTL ?", f.region, 1, 1, "x", 1<<30)},
		"more than a mutation": {f.set(f.region, 1, 1, strings.Repeat("x", 5<<20))},
		"more than a frame":    {f.set(f.region, 1, 1, strings.Repeat("x", 20<<20))},
		"too many statements":  many,
	} {
		t.Run(name, func(t *testing.T) {
			var others sync.WaitGroup
			want := map[int]string{}
			for k := range 5 {
				want[100+k] = name
				others.Go(func() {
					if v, err := w.Write(t.Context(), f.set(f.region, 1, 100+k, name)); v != fence.Accepted {
						t.Errorf("another write: %v, %v", v, err)
					}
				})
			}
			v, err := w.Write(t.Context(), s...)
			others.Wait()
			if v != fence.NotApplied || errors.Is(err, ownership.ErrUnknown) || !errors.Is(err, cassandra.ErrStatement) || len(err.Error()) > 2000 {
				t.Errorf("%v, %v; want not applied", v, err)
			}
			if got := f.rows(f.region, 1); fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("the partition holds %v, want %v", got, want)
			}
		})
	}
}
