package kafkaname

import (
	"strings"
	"testing"
)

func TestNamesAreThoseOfEarlierReleases(t *testing.T) {
	for want, got := range map[string]string{
		"app-claims":                      Claims("app"),
		"app-slots":                       Slots("app"),
		"app-shards-orders":               Shards("app", "orders"),
		"tenure-shards-orders":            Shards("", "orders"),
		"app-session-":                    SessionPrefix("app"),
		"tenure":                          SessionProtocol,
		"tenure-run-a-b-c14cddc033f64b9d": Run("", "a/b"),
		"app-run-a-b-c14cddc033f64b9d":    Run("app", "a/b"),
		"app-run-a-bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb-a21d48e4b7852ad6": Run("app", "a._"+strings.Repeat("b", 50)),
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestParsersAcceptOnlyTheirNames(t *testing.T) {
	ofOrders := func(group string) (string, bool) { return CutShardSet(group, "orders") }
	setOf := func(group string) (string, bool) {
		_, set, ok := ParseShards(group)
		return set, ok
	}
	for _, c := range []struct {
		parse             func(string) (string, bool)
		name, want, other string
	}{
		{ParseClaims, "a-claims-claims", "a-claims", "a-claims-slots"},
		{ParseSlots, "a-slots", "a", "a-slots-claims"},
		{ParseSession, "a-session-0123456789abcdef0123456789abcdef", "a", "a-session-store"},
		{ParseRun, "a-run-a-b-c14cddc033f64b9d", RunHash("a/b"), "a-run-b"},
		{ofOrders, "a-shards-b-shards-orders", "a-shards-b", "a-shards-reorders"},
		{setOf, "a-shards-b-shards-orders", "b-shards-orders", "a-shards"},
	} {
		if got, ok := c.parse(c.name); !ok || got != c.want {
			t.Errorf("%s: got %q and %v, want %q", c.name, got, ok, c.want)
		}
		if _, ok := c.parse(c.other); ok {
			t.Errorf("%s was accepted", c.other)
		}
	}
}

func TestTopicNamesFollowTheBrokersRule(t *testing.T) {
	longest := strings.Repeat("a", 249)
	for name, want := range map[string]bool{"aZ0._-": true, "...": true, longest: true, longest + "a": false, "": false, ".": false, "..": false, "a b": false} {
		if IsTopic(name) != want {
			t.Errorf("%q: want %v", name, want)
		}
	}
}
