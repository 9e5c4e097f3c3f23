package worker_test

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// recordCost is what a Worker needs to copy one record of 1 kB, start-up included.
type recordCost struct {
	allocatedBytes, allocations, fetchedBytes float64
	requestsPerThousand                       float64
}

// The test counts in virtual time, so the machine's speed does not matter. Lower a limit when its count has fallen.
func TestCostOfARecord(t *testing.T) {
	if raceDetector {
		t.Skip("not applicable: the race detector makes sync.Pool drop its items")
	}
	for name, c := range map[string]struct {
		setup func(*kafka.WorkerConfig)
		limit recordCost
	}{
		"Handle": {func(c *kafka.WorkerConfig) { c.Handle = copyRecord }, recordCost{2700, 3.5, 1250, 11}},
		"Work":   {withLongTransactions(copying), recordCost{2300, 2.3, 1250, 11}},
	} {
		t.Run(name, func(t *testing.T) {
			var got recordCost
			synctest.Test(t, func(t *testing.T) { got = measureCost(t, c.setup) })
			t.Logf("%+.4v", got)
			if got.allocatedBytes > c.limit.allocatedBytes || got.allocations > c.limit.allocations ||
				got.fetchedBytes > c.limit.fetchedBytes || got.requestsPerThousand > c.limit.requestsPerThousand {
				t.Errorf("want at most %+v", c.limit)
			}
		})
	}
}

func copyRecord(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
	return []*kgo.Record{{Topic: "out", Key: r.Key, Value: r.Value}}, nil
}

func measureCost(t *testing.T, setup func(*kafka.WorkerConfig)) recordCost {
	const partitions = 12
	const perPartition = 8000
	const records = partitions * perPartition
	uncompressed := kgo.ProducerBatchCompression(kgo.NoCompression())
	w := newWorld(t, partitions, kfake.SeedTopics(4, "out"))
	producer, err := kgo.NewClient(append(w.Opts(w.Net.DialContext), uncompressed, kgo.ProducerBatchMaxBytes(64<<10), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	testutil.Must(t, err)
	defer producer.Close()
	value := make([]byte, 1000)
	var input []*kgo.Record
	for i := range int32(records) {
		input = append(input, &kgo.Record{Topic: "work", Partition: i / perPartition, Key: fmt.Append(nil, i), Value: value})
	}
	testutil.Must(t, producer.ProduceSync(w.Ctx(), input...).FirstErr())
	w.Cluster.ControlKey(kmsg.EndTxn.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		w.Cluster.SleepControl(func() { time.Sleep(50 * time.Millisecond) }) // Commits share a transaction only while one is in flight.
		return nil, nil, false
	})

	var wire wireCount
	bytes, objects := clientAllocations(func() {
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.MaxBufferedBytes = 32 << 20 // The backlog must exceed the budget.
			setup(c)
		}, uncompressed, kgo.WithHooks(&wire))
		w.untilCommitted(partitions, perPartition)
	})
	return recordCost{
		allocatedBytes:      float64(bytes) / records,
		allocations:         float64(objects) / records,
		fetchedBytes:        float64(wire.read.Load()) / records,
		requestsPerThousand: float64(wire.requests.Load()) * 1000 / records,
	}
}

type wireCount struct{ requests, read atomic.Int64 }

func (c *wireCount) OnBrokerE2E(_ kgo.BrokerMetadata, _ int16, e kgo.BrokerE2E) {
	c.requests.Add(1)
	c.read.Add(int64(e.BytesRead))
}

// clientAllocations returns what run allocates outside the fake brokers. Pools depend on the processors and the collections, so
// it allows one and none.
func clientAllocations(run func()) (bytes, objects int64) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	bytesBefore, objectsBefore := profiledAllocations()
	runtime.MemProfileRate = 1
	run()
	runtime.MemProfileRate = 0
	bytes, objects = profiledAllocations()
	return bytes - bytesBefore, objects - objectsBefore
}

func profiledAllocations() (bytes, objects int64) {
	runtime.GC()
	runtime.GC() // The profile lags by up to two collections.
	n, _ := runtime.MemProfile(nil, true)
	profile := make([]runtime.MemProfileRecord, 2*n)
	n, _ = runtime.MemProfile(profile, true)
	for _, r := range profile[:n] {
		if !inHarness(r.Stack()) {
			bytes += r.AllocBytes
			objects += r.AllocObjects
		}
	}
	return bytes, objects
}

func inHarness(stack []uintptr) bool {
	for _, pc := range stack {
		name := runtime.FuncForPC(pc).Name()
		if strings.Contains(name, "/kfake.") || strings.HasSuffix(name, ".untilCommitted") || strings.HasSuffix(name, ".profiledAllocations") {
			return true
		}
	}
	return false
}
