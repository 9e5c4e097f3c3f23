package testutil

import (
	"fmt"
	"testing"
)

func TestEveryItemHasAShareAndEveryShareHasAnItem(t *testing.T) {
	for length := 1; length <= 3*Shares; length++ {
		reached := map[int]bool{}
		for share := range Share(Shares) {
			items := 0
			for index := range length {
				if share.HasItem(index, length) {
					reached[index] = true
					items++
				}
			}
			if items == 0 || items > length/Shares+1 {
				t.Errorf("share %d has %d of %d items", share, items, length)
			}
		}
		if len(reached) != length {
			t.Errorf("the shares reach %d of %d items", len(reached), length)
		}
	}
}

// runs reports whether a subtest passes all guards. Each further guard is in a nested subtest.
func runs(t *testing.T, size, share string, guards ...func(testing.TB)) (ran bool) {
	t.Run("guarded", func(t *testing.T) {
		t.Setenv("TENURE_SIZE", size)
		t.Setenv("TENURE_SHARE", share)
		guards[0](t)
		ran = len(guards) == 1 || runs(t, size, share, guards[1:]...)
	})
	return ran
}

func sharesThatRun(t *testing.T, guards ...func(testing.TB)) (count int) {
	for share := range Shares {
		if runs(t, "ci", fmt.Sprint(share), guards...) {
			count++
		}
	}
	return count
}

func TestExactlyOneShareReachesANestedLongTest(t *testing.T) {
	for name, outer := range map[string]func(testing.TB){
		"a long test": FullOnly,
		"even shares": func(t testing.TB) { EverySecondShare(t, Even) },
		"odd shares":  func(t testing.TB) { EverySecondShare(t, Odd) },
	} {
		if got := sharesThatRun(t, outer, FullOnly); got != 1 {
			t.Errorf("within %s, %d shares run the test, want 1", name, got)
		}
	}
}

func TestSizeAndShareSelectLongAndSoakTests(t *testing.T) {
	for _, c := range []struct {
		size, share string
		long, soak  bool
	}{
		{},
		{share: "none"},
		{share: "all", long: true},
		{size: "full", long: true, soak: true},
	} {
		long := runs(t, c.size, c.share, FullOnly)
		soak := runs(t, c.size, c.share, Soak)
		if long != c.long || soak != c.soak {
			t.Errorf("long: %t, soak: %t; want %+v", long, soak, c)
		}
	}
}
