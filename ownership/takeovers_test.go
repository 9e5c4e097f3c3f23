package ownership

import (
	"fmt"
	"testing"
)

func TestTakeoversForgetNoFence(t *testing.T) {
	var s takeovers
	for range 2 * maxTakeovers {
		s.Add("same")
	}
	if !s.MayContain("same") || s.MayContain("other") {
		t.Errorf("after takeovers of one fence, the set has %d entries", len(s.hashes))
	}
	for i := range 10 * maxTakeovers {
		location := fmt.Sprint("fence-", i)
		s.Add(location)
		if !s.MayContain(location) || len(s.hashes) > maxTakeovers {
			t.Fatalf("the set lacks %s, or has grown to %d entries", location, len(s.hashes))
		}
	}
}
