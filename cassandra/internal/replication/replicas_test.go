package replication

import "testing"

func TestQuorumsOverlapOnlyAfterSmallChanges(t *testing.T) {
	for _, c := range []struct {
		a, b Replicas
		want bool
	}{
		{Replicas{"a": 3}, Replicas{"a": 3}, true},
		{Replicas{"a": 1}, Replicas{"a": 2}, true},
		{Replicas{"a": 2}, Replicas{"a": 3}, true},
		{Replicas{"a": 3}, Replicas{"a": 4}, true},
		{Replicas{"a": 4}, Replicas{"a": 5}, true},
		{Replicas{"a": 3}, Replicas{"a": 3, "b": 1}, true},
		{Replicas{"a": 1}, Replicas{"a": 3}, false},
		{Replicas{"a": 3}, Replicas{"a": 5}, false},
		{Replicas{"a": 3}, Replicas{"a": 3, "b": 3}, false},
		{Replicas{"a": 3}, Replicas{"b": 3}, false},
		{Replicas{"": 3}, Replicas{"a": 3}, false},
		{Deciding(map[string]int{"a": 3}, "a"), Deciding(map[string]int{"a": 3, "b": 3}, "a"), true},
	} {
		if c.a.Overlaps(c.b) != c.want || c.b.Overlaps(c.a) != c.want {
			t.Errorf("%v and %v: want %t in both directions", c.a, c.b, c.want)
		}
	}
}
