//go:build linux

package journal

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/tenure-go/tenure/cassandra"
)

// BenchmarkTakeover shows that takeover time and heap do not depend on how many keys the journal has written.
func BenchmarkTakeover(b *testing.B) {
	f := newFixture(b, "CREATE TABLE ks.t (k int PRIMARY KEY, v blob)")
	j, token, written := f.journal(f.db, "t"), 1, 0
	w := f.takeOver(j, token)
	for _, keys := range []int{20_000, 200_000} {
		b.Run(fmt.Sprint("keys=", keys), func(b *testing.B) {
			f.TB = b
			for written < keys {
				stmts := make([]cassandra.Statement, 1000)
				for i := range stmts {
					written++
					stmts[i] = cassandra.CQL("INSERT INTO t (k, v) VALUES (?, ?)", written, make([]byte, 100))
				}
				_, err := w.Write(b.Context(), stmts...)
				f.must(err)
			}
			var mem runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&mem)
			for b.Loop() {
				token++
				w = f.takeOver(j, token)
			}
			b.ReportMetric(float64(mem.HeapAlloc)/(1<<20), "heap-MiB")
		})
	}
}
