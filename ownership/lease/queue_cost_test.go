package lease_test

import (
	"maps"
	"slices"
	"testing"
	"time"
)

func TestContendedLockIsFairAndCheap(t *testing.T) {
	perGrant := map[int]float64{}
	for _, clients := range []int{16, 160} {
		scenario(t, func(w *world) {
			const run = 15 * time.Second
			c := w.contest()
			procs := c.loops(clients)
			time.Sleep(run)
			grants := len(c.order())
			rate := float64(grants) / run.Seconds()
			perGrant[clients] = float64(requests(procs...)) / float64(grants)
			t.Logf("FIGURE %d clients: %.1f grants a second, %.1f requests each", clients, rate, perGrant[clients])
			turns := slices.Collect(maps.Values(c.turns()))
			if len(turns) < clients || slices.Max(turns)-slices.Min(turns) > 1 {
				t.Errorf("turns of %d clients: %v", clients, turns)
			}
			if rate < 22 { // a hold, a release and a claim take 35 ms
				t.Errorf("%.1f grants a second, want 22", rate)
			}
		})
	}
	if perGrant[16] > 25 || perGrant[160] > 2*perGrant[16] {
		t.Errorf("requests per grant: %v", perGrant)
	}
}
