package testutil

import "testing"

func passes(t *testing.T, guard func(testing.TB)) (passed bool) {
	t.Run("guarded", func(t *testing.T) {
		guard(t)
		passed = true
	})
	return passed
}

func TestSizeSelectsLongAndSoakTests(t *testing.T) {
	for _, c := range []struct {
		size       string
		long, soak bool
	}{
		{},
		{size: "ci"},
		{size: "long", long: true},
		{size: "full", long: true, soak: true},
	} {
		t.Setenv("TENURE_SIZE", c.size)
		long := passes(t, FullOnly)
		soak := passes(t, Soak)
		if long != c.long || soak != c.soak {
			t.Errorf("long: %t, soak: %t; want %+v", long, soak, c)
		}
	}
}
