package simulation

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

var seedCount = flag.Uint64("seeds", 0, "the number of seeds; by default 10, 1,000 in the long tests, and 1 with TENURE_SEED")

func numberOfSeeds(t *testing.T) uint64 {
	switch {
	case *seedCount > 0:
		return *seedCount
	case os.Getenv("TENURE_SEED") != "":
		return 1
	case testutil.Long(t):
		return 1000
	}
	return 10
}

func TestRandomFaults(t *testing.T) {
	testutil.SkipIfShort(t)
	requireBuildTag(t)
	var mu sync.Mutex
	var recoveries []time.Duration
	first := testutil.Seed(t, 1)
	for i := range numberOfSeeds(t) {
		p := newPlan(first + i)
		t.Run(fmt.Sprint(p.Service, "/", p.Seed), func(t *testing.T) {
			t.Parallel()
			w := run(t, p)
			mu.Lock()
			defer mu.Unlock()
			recoveries = append(recoveries, w.recovery.Round(sec))
		})
	}
	t.Cleanup(func() {
		if n := len(recoveries); n > 0 {
			slices.Sort(recoveries)
			testutil.Figure(t, "%d seeds; recovery: median %v, 99th percentile %v, longest %v", n, recoveries[n/2], recoveries[n*99/100], recoveries[n-1])
		}
	})
}
