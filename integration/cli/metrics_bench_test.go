//go:build linux

package cli

import (
	"slices"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel/sdk/metric"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/metrics"
)

// BenchmarkMetricsHook times bursts of fenced writes from 64 goroutines with and without the hook, in alternating
// order, and reports the median ratio. One node is the worst case, because its writes are the cheapest.
func BenchmarkMetricsHook(b *testing.B) {
	const writers, writes = 64, 8
	f := (&fixture{name: cluster.RunName("hook_cost"), hosts: map[string][]string{"cassandra": cluster.Cassandra{Nodes: 1}.ForTest(b).Addresses()}}).as(b, "", "")
	f.exec(b, "CREATE KEYSPACE %s WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 1}", f.name)
	defer f.exec(b, "DROP KEYSPACE %s", f.name)
	f.createLedger(b)
	f.exec(b, "%s", cassandra.AddColumns(f.name, "ledger"))
	hook, err := metrics.New(metric.NewMeterProvider(metric.WithReader(metric.NewManualReader())))
	testutil.Must(b, err)
	var fences [2]*cassandra.Fence
	for i, hooks := range []ownership.Hooks{nil, {hook}} {
		fences[i], err = cassandra.NewFence(b.Context(), f.db, cassandra.FenceConfig{Keyspace: f.name, Table: "ledger", Hooks: hooks})
		testutil.Must(b, err)
	}
	var stamp fence.Stamp
	burst := func(table *cassandra.Fence) float64 {
		stamp.Token++
		w, err := table.TakeOverAs(b.Context(), stamp, 0)
		testutil.Must(b, err)
		began := time.Now()
		var running sync.WaitGroup
		for entry := range int64(writers) {
			running.Go(func() {
				for range writes {
					if _, err := w.Write(b.Context(), f.insert(entry)); err != nil {
						b.Error(err)
					}
				}
			})
		}
		running.Wait()
		return time.Since(began).Seconds()
	}
	var ratios []float64
	for first := 0; b.Loop(); first = 1 - first {
		var took [2]float64
		took[first] = burst(fences[first])
		took[1-first] = burst(fences[1-first])
		ratios = append(ratios, took[1]/took[0])
	}
	slices.Sort(ratios)
	b.ReportMetric(ratios[len(ratios)/2], "with/without")
}
