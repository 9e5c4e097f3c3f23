//go:build linux

package throughput_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

var (
	countRecords  = flag.Int("records", 3_000_000, "the input of BenchmarkCount and BenchmarkTimers")
	countKeys     = flag.Int("keys", 500_000, "the keys of the benchmarks with state; BenchmarkRestore and BenchmarkManyTimers also run with ten times as many")
	workerProfile = flag.String("workerprofile", "", "a file for the CPU profile of the Worker's last round in BenchmarkCount or BenchmarkTimers, or its last restore in BenchmarkRestore")
)

// smallBatch is enough records to reach every partition.
const smallBatch = 100 * countPartitions

// figures has one value a round for each unit.
type figures map[string][]float64

func (f figures) add(unit string, value float64) { f[unit] = append(f[unit], value) }

func (f figures) median(unit string) float64 { return quantile(f[unit], 0.5) }

func (f figures) report(b *testing.B, prefix string) {
	b.ReportMetric(0, "ns/op")
	rounds := ""
	for _, unit := range slices.Sorted(maps.Keys(f)) {
		b.ReportMetric(f.median(unit), prefix+unit)
		rounds += fmt.Sprintf(" %s%s %.2f", prefix, unit, f[unit])
	}
	b.Log("rounds:" + rounds)
}

func reportBesideStreams(b *testing.B, ours, theirs figures) {
	theirs.report(b, "streams-")
	ours.report(b, "worker-")
	for unit := range ours {
		b.ReportMetric(ours.median(unit)/theirs.median(unit), "ratio-"+unit)
	}
}

// BenchmarkCount counts by key, exactly once, beside Kafka Streams on one broker. Each iteration is one round of each side. A
// round counts a backlog in a new process, kills it, and starts another. The two cases differ only in the moment of the kill.
//
//	records/s         from the start of the process to its last commit
//	steady-records/s  from its first commit to its last
//	cpu-s             its processor time up to the last commit
//	restart-s         from the start of the next process until every partition has a new output for a read_committed consumer
func BenchmarkCount(b *testing.B) {
	streams := streamsCounter(b, "Count")
	s := startBrokers(b, 1)
	warmUpCounting(b, s)
	for _, moment := range []killMoment{whenIdle, inTransaction} {
		b.Run("kill="+string(moment), func(b *testing.B) {
			ours, theirs := figures{}, figures{}
			for b.Loop() {
				newCounting(b, s, *countKeys).countRound(streams, moment, "", theirs)
				newCounting(b, s, *countKeys).countRound(workerCounter, moment, *workerProfile, ours)
			}
			reportBesideStreams(b, ours, theirs)
		})
	}
}

type killMoment string

const (
	whenIdle      killMoment = "idle"
	inTransaction killMoment = "transaction"
)

// warmUpCounting makes the broker compile its code and create its internal topics.
func warmUpCounting(b *testing.B, s brokers) {
	c := newCounting(b, s, *countKeys)
	defer c.close()
	c.send(*countKeys)
	defer workerCounter.start(b, c.spec).Kill()
	c.verify()
}

func (c *counting) countRound(side counter, moment killMoment, profile string, f figures) {
	defer c.close()
	c.send(*countRecords)
	profiled := c.spec
	profiled.Profile = profile
	p := side.start(c.b, profiled)
	early := c.awaitCommitted(1)
	firstCommit := time.Now()
	c.awaitCommitted(c.sent)
	f.add("records/s", float64(c.sent)/time.Since(p.began).Seconds())
	f.add("steady-records/s", float64(c.sent-early)/time.Since(firstCommit).Seconds())
	f.add("cpu-s", p.processorTime().Seconds())
	if profile != "" {
		p.report()
	}

	if moment == inTransaction {
		c.freezeInTransaction(p)
	}
	p.Kill()
	c.send(smallBatch)
	ends := c.outputEnds()
	p = side.start(c.b, c.spec)
	defer p.Kill()
	c.readOutput(kgo.ConsumePartitions(ends.KOffsets()), func(r *kgo.Record) bool { return !r.Attrs.IsControl() })
	f.add("restart-s", time.Since(p.began).Seconds())
	c.verify()
}

// freezeInTransaction stops the process at random moments, until it leaves outputs in an open transaction.
func (c *counting) freezeInTransaction(p *counterProcess) {
	random := rand.New(c.random)
	testutil.Until(c.b, countPatience, "the counter stops in a transaction", func() bool {
		p.Signal(syscall.SIGCONT)
		c.send(smallBatch)
		time.Sleep(time.Duration(random.IntN(50)) * time.Millisecond)
		p.Signal(syscall.SIGSTOP)
		time.Sleep(200 * time.Millisecond) // The broker completes the requests that it has.
		return c.hasOpenTransaction()
	})
}

// BenchmarkRestore lets a Worker count one record for each key, kills it, and restores the state in another process.
//
//	restore-s                from the start of the first partition's read to the end of the last
//	counted-heap/accounted   the live heap of the first process after its last commit, against what MaxStateBytes counts
//	restored-heap/accounted  the same for the second process, after the restore
func BenchmarkRestore(b *testing.B) {
	s := startBrokers(b, 1)
	warmUpCounting(b, s)
	for _, keys := range []int{*countKeys, 10 * *countKeys} {
		b.Run(fmt.Sprint("keys=", keys), func(b *testing.B) {
			f := figures{}
			for b.Loop() {
				newCounting(b, s, keys).restoreRound(f)
			}
			f.report(b, "")
		})
	}
}

func (c *counting) restoreRound(f figures) {
	defer c.close()
	c.send(len(c.keys))
	p := workerCounter.start(c.b, c.spec)
	c.awaitCommitted(c.sent)
	counted := p.report()
	p.Kill()

	c.spec.Profile = *workerProfile
	p = workerCounter.start(c.b, c.spec)
	defer p.Kill()
	restored := p.report()
	if restored.Keys != len(c.keys) {
		c.b.Fatalf("%d of %d keys are restored", restored.Keys, len(c.keys))
	}
	accounted := float64(restored.Accounted)
	f.add("accounted-MiB", accounted/(1<<20))
	f.add("counted-heap/accounted", float64(counted.Heap)/accounted)
	f.add("restored-heap/accounted", float64(restored.Heap)/accounted)
	f.add("restore-s", restored.Restore.Seconds())
	f.add("restore-ns/key", float64(restored.Restore)/float64(restored.Keys))
	c.send(smallBatch)
	c.verify()
}
