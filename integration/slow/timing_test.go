package slow

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// A wait is the time until something has happened, or for which it has not.
type wait struct {
	took     time.Duration
	happened bool
}

func (w wait) String() string {
	if !w.happened {
		return fmt.Sprintf("more than %.0f s", w.took.Seconds())
	}
	return fmt.Sprintf("%.1f s", w.took.Seconds())
}

func (w wait) within(limit time.Duration) bool { return w.happened && w.took <= limit }

// waitFor waits for a condition. Both the result and the limit count from began.
func waitFor(began time.Time, limit time.Duration, condition func() bool) wait {
	for {
		happened := condition()
		took := time.Since(began)
		if happened || took > limit {
			return wait{took, happened}
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// medianTime returns the median time of n calls, all of which must succeed.
func medianTime(t testing.TB, n int, call func() error) time.Duration {
	t.Helper()
	var times []time.Duration
	for range n {
		began := time.Now()
		testutil.Must(t, call())
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	return times[n/2].Round(100 * time.Microsecond)
}

// timeOf returns the time of one call, which must succeed.
func timeOf(t testing.TB, call func() error) time.Duration {
	t.Helper()
	return medianTime(t, 1, call)
}
