package main

import (
	"strconv"
	"testing"

	"github.com/tenure-go/tenure/examples/internal/example"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestEachTickAddsInterestOnce(t *testing.T) {
	var runs [][]string
	testutil.Bubble(t, func(t *testing.T) {
		runs = example.Start(t, run).Await(5, `ran tick (\S+): (\w+), total (\d+)`)
	})
	ticks := map[string]bool{}
	for _, r := range runs {
		want := "accepted"
		if ticks[r[1]] {
			want = "duplicate"
		}
		ticks[r[1]] = true
		if r[2] != want || r[3] != strconv.Itoa(len(ticks)) {
			t.Errorf("got %q, want %s with total %d", r[0], want, len(ticks))
		}
	}
	if len(ticks) == len(runs) {
		t.Errorf("no tick ran again: %q", runs)
	}
}
