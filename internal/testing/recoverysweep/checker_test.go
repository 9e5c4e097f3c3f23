package recoverysweep

import (
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestCheckerAcceptsOnlyExactData(t *testing.T) {
	cases := map[string]struct {
		entries []int
		stored  balance
		exact   bool
	}{
		"exact":           {[]int{1, 2, 3}, balance{3, 6}, true},
		"a repeat":        {[]int{1, 2, 2, 3}, balance{3, 6}, false},
		"a gap":           {[]int{1, 3}, balance{3, 6}, false},
		"a missing end":   {[]int{1, 2}, balance{2, 3}, false},
		"a wrong balance": {[]int{1, 2, 3}, balance{2, 4}, false},
	}
	for name, c := range cases {
		testutil.Bubble(t, func(t *testing.T) {
			db := startServers(t, time.Millisecond, func(cqlfake.Request) {}).plainSession()
			for attempt, input := range c.entries {
				testutil.Must(t, db.Query(`INSERT INTO app.entry (account, input, attempt) VALUES (0, ?, ?)`, input, attempt).Exec())
			}
			testutil.Must(t, db.Query(`INSERT INTO app.balance (account, inputs, total) VALUES (0, ?, ?)`, c.stored.inputs, c.stored.total).Exec())
			if err := verifyAccount(db, 0, 3); (err == nil) != c.exact {
				t.Errorf("%s: the checker returned %v", name, err)
			}
		})
	}
}

func TestFullRateMustLastUntilTheEnd(t *testing.T) {
	const period = 10
	cases := map[string]struct { // The times are in intervals.
		outputs []time.Duration
		want    time.Duration
	}{
		"steady":        {[]time.Duration{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}, 0},
		"a late start":  {[]time.Duration{-1, 6, 6, 6, 7, 8, 9}, 6},
		"a relapse":     {[]time.Duration{0, 1, 2, 7, 8, 9}, 7},
		"half the rate": {[]time.Duration{0, 2, 4, 6, 8, 10}, 8},
		"a final stall": {[]time.Duration{0, 1, 2, 3}, period},
		"no output":     {nil, period},
	}
	var from time.Time
	for name, c := range cases {
		var outputs []time.Time
		for _, at := range c.outputs {
			outputs = append(outputs, from.Add(at*interval))
		}
		if got := timeToFullRate(outputs, from, from.Add(period*interval), interval); got != c.want*interval {
			t.Errorf("%s: the full rate began after %v, want %v", name, got, c.want*interval)
		}
	}
}
