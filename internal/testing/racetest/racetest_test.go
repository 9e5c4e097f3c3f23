package racetest

import (
	"strings"
	"testing"
)

func TestOnlyAWholePackageWithTheDefaultTimeoutIsShortened(t *testing.T) {
	for args, want := range map[string]bool{
		"-test.paniconexit0 -test.timeout=10m0s": true,
		"-test.timeout=30m0s":                    false,
		"-test.timeout=10m0s -test.run=TestOne":  false,
		"-test.timeout=10m0s -test.short=false":  false,
		"":                                       false,
	} {
		if got := needsShort(strings.Fields(args)); got != want {
			t.Errorf("%q: got %t, want %t", args, got, want)
		}
	}
}
