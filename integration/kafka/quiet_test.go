//go:build linux

package kafka_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// rollOutEachKind starts and stops three replicas of each kind of service, two of them at once.
func rollOutEachKind(t *testing.T, c *cluster.Cluster) {
	for _, kind := range serviceKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := newService(t, c, kind, unique(kind))
			stopFirst := s.start("first", s.opts)
			stopSecond := s.start("second", s.opts)
			s.awaitMembers(2)
			s.awaitProgress()
			stopThird := s.start("third", s.opts)
			s.awaitMembers(3)
			s.awaitProgress()
			stopFirst()
			s.awaitProgress()
			stopSecond()
			s.awaitProgress()
			stopThird()

			warnings := s.warnings.with("")
			testutil.Figure(t, "%d warnings in 3 starts", len(warnings))
			for _, warning := range warnings {
				if isSlowness(warning) {
					t.Log(warning)
				} else {
					t.Error(warning)
				}
			}
			if offsets := s.claimsOffsets(); len(offsets) > 0 {
				t.Errorf("groups have offsets on the claims topic: %v", offsets)
			}
		})
	}
}

// isSlowness reports whether a warning is true of an overloaded test machine. A request's timeout is the deadline of both its
// context and its socket, so it has two texts. A recovery follows another warning, which is judged by itself.
func isSlowness(warning string) bool {
	signs := []string{"deadline exceeded", "i/o timeout", "connection has died",
		"kind=waiting", "msg=recovered"}
	return slices.ContainsFunc(signs, func(sign string) bool { return strings.Contains(warning, sign) })
}

// awaitMembers waits until the service's stable groups have n members together.
func (s *service) awaitMembers(n int) {
	s.t.Helper()
	testutil.Until(s.t, time.Minute, "all replicas are members", func() bool {
		groups, _ := s.admin.DescribeGroups(s.t.Context(), append(s.groups(), s.group)...)
		members := 0
		for _, group := range groups {
			if group.State == "Stable" {
				members += len(group.Members)
			}
		}
		return members == n
	})
}

// groups returns the service's group and those of its sessions.
func (s *service) groups() (names []string) {
	listed, err := s.admin.ListGroups(s.t.Context())
	testutil.Must(s.t, err)
	for name := range listed {
		if name == s.group || strings.HasPrefix(name, s.group+"-session-") {
			names = append(names, name)
		}
	}
	return names
}

// claimsOffsets returns the offsets that groups have committed on the claims topic.
func (s *service) claimsOffsets() map[string]int64 {
	found := map[string]int64{}
	for _, group := range s.groups() {
		offsets, _ := s.admin.FetchOffsets(s.t.Context(), group) // The group may have expired meanwhile.
		if offset, ok := offsets.Lookup(s.group+"-claims", 0); ok {
			found[group] = offset.At
		}
	}
	return found
}
