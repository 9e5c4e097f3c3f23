//go:build linux

package locks_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/overload"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// BenchmarkOverload asks for one lock faster than it can be granted. It fails below 0.8 of the rate that the same processes
// reach without timeouts, or if a process gets too few turns. It takes three minutes for each backend.
//
//	go test ./locks -run '^$' -bench Overload -benchtime 1x
func BenchmarkOverload(b *testing.B) {
	for _, kind := range backends {
		b.Run(kind.name, func(b *testing.B) {
			processes := openProcesses(b, kind.start(b), benchClients+1)
			overload.Load{Processes: benchClients}.Usual().Play(b, processes, newName("warm-up"), 5*time.Second)
			for _, load := range overload.Loads {
				b.Run(load.Name, func(b *testing.B) {
					var ratios []float64
					for b.Loop() {
						ratios = append(ratios, load.Check(b, processes, newName("overload"), 8*time.Second))
					}
					b.ReportMetric(0, "ns/op")
					b.ReportMetric(median(ratios), "overloaded/usual")
				})
			}
		})
	}
}

func openProcesses(b *testing.B, servers backend, n int) (processes []ownership.Ownership) {
	for i := range n {
		own, stop, err := servers.open(b.Context(), fmt.Sprint("client-", i))
		testutil.Must(b, err)
		b.Cleanup(stop)
		processes = append(processes, own)
	}
	return processes
}
