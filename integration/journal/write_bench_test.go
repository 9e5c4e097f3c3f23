//go:build linux

package journal

import (
	"slices"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// BenchmarkWrite compares the median latency of one Write of three rows, in three partitions, with that of an unfenced
// lightweight transaction followed by an unlogged batch of the same rows. The two alternate.
func BenchmarkWrite(b *testing.B) {
	f := newFixture(b, "CREATE TABLE ks.t (k int PRIMARY KEY, v blob)", "CREATE TABLE ks.owner (name text PRIMARY KEY, epoch bigint, seq bigint)")
	f.exec("INSERT INTO ks.owner (name, epoch, seq) VALUES ('a', 1, 0)")
	w := f.takeOver(f.journal(f.db, "t"), 1)
	insert := "INSERT INTO " + f.keyspace + ".t (k, v) VALUES (?, ?)"
	value := make([]byte, 100)
	key := 0
	journaled := func() {
		key += 3
		_, err := w.Write(b.Context(), cassandra.CQL(insert, key, value), cassandra.CQL(insert, key+1, value), cassandra.CQL(insert, key+2, value))
		testutil.Must(f, err)
	}
	baseline := func() {
		key += 3
		f.exec("UPDATE ks.owner SET seq = ? WHERE name = 'a' IF epoch = 1", key)
		batch := f.db.NewBatch(gocql.UnloggedBatch)
		for i := range 3 {
			batch.Query(insert, key+i, value)
		}
		testutil.Must(f, f.db.ExecuteBatch(batch))
	}
	for range 500 { // the servers compile their code
		journaled()
		baseline()
	}
	var journalTimes, baselineTimes []time.Duration
	for b.Loop() {
		journalTimes = append(journalTimes, timed(journaled))
		baselineTimes = append(baselineTimes, timed(baseline))
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(medianMillis(journalTimes), "journal-ms")
	b.ReportMetric(medianMillis(baselineTimes), "baseline-ms")
	b.ReportMetric(medianMillis(journalTimes)/medianMillis(baselineTimes), "ratio")
}

func timed(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began)
}

func medianMillis(times []time.Duration) float64 {
	slices.Sort(times)
	return times[len(times)/2].Seconds() * 1000
}
