package slotname

import "testing"

func TestHashSlotNeverChanges(t *testing.T) {
	for name, want := range map[string]int32{"": 37, "shard-7": 615, "the nightly job": 370} {
		if got := Hash(name, 1000); got != want {
			t.Errorf("Hash(%q) = %d, want %d", name, got, want)
		}
	}
}
