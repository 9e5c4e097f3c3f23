//go:build linux

package journal

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// BenchmarkTakeover compares the takeover time and heap of journals that have written 20,000 and 200,000 keys. The takeovers
// alternate, so that compaction after the writes slows both alike.
func BenchmarkTakeover(b *testing.B) {
	f := newFixture(b, "CREATE TABLE ks.t (k int PRIMARY KEY, v blob)")
	j, sizes, token, key := f.journal(f.db, "t"), []int{20_000, 200_000}, 0, 0
	takeOver := func(keys int) *cassandra.JournalWriter {
		token++
		w, err := j.TakeOverAs(b.Context(), stamp(token), fmt.Sprint(keys))
		testutil.Must(f, err)
		return w
	}
	heap, times := map[int]uint64{}, map[int][]time.Duration{}
	for _, keys := range sizes {
		w, stmts := takeOver(keys), make([]cassandra.Statement, 1000)
		for range keys / len(stmts) {
			for i := range stmts {
				key++
				stmts[i] = cassandra.CQL("INSERT INTO t (k, v) VALUES (?, ?)", key, make([]byte, 100))
			}
			_, err := w.Write(b.Context(), stmts...)
			testutil.Must(f, err)
		}
		var mem runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&mem)
		runtime.KeepAlive(w)
		heap[keys] = mem.HeapAlloc
	}
	for b.Loop() {
		for _, keys := range sizes {
			start := time.Now()
			takeOver(keys)
			times[keys] = append(times[keys], time.Since(start))
		}
	}
	for _, keys := range sizes {
		slices.Sort(times[keys])
		b.ReportMetric(times[keys][b.N/2].Seconds()*1000, fmt.Sprint(keys, "-keys-ms"))
		b.ReportMetric(float64(heap[keys])/(1<<20), fmt.Sprint(keys, "-keys-heap-MiB"))
	}
}
