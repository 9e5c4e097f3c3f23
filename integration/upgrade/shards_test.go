//go:build linux

package upgrade_test

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// shardSet is a set of four shards. Its first member leads the group on Kafka, so that version plans the moves.
type shardSet struct {
	*deployment
	backend backend
}

// version is the binaries of one library.
type version struct {
	member   string
	operator command
}

func onMixedSets(t *testing.T, test func(s shardSet, first, second version)) {
	onBothBackends(t, func(t *testing.T, b backend) {
		released, current := build(t, b.commit, "member")
		inBothOrders(t, version{released, b.released}, version{current, b.current}, func(t *testing.T, first, second version) {
			test(shardSet{&deployment{T: t, name: uniqueName()}, b}, first, second)
		})
	})
}

func (s shardSet) join(v version, owner string, failure ...string) *process {
	args := append([]string{s.backend.kind, s.backend.hosts, s.backend.name, s.name, owner}, failure...)
	return s.follow(s.program(v.member, args...))
}

func (s shardSet) awaitMember(owner string, want row) {
	s.Helper()
	matches := func(r row) bool { return strings.HasPrefix(fmt.Sprint(r["owner"]), owner+"#") && r.has(want) }
	s.awaitShown(s.backend.commands, matches, "status", "shards", s.name)
}

// The first member must read the report of a restarted one. The crash of another build would cause no probation.
func TestCrashPutsTheOtherVersionOnProbation(t *testing.T) {
	onMixedSets(t, func(s shardSet, first, second version) {
		steady := s.join(first, "steady")
		s.awaitEvent(steady, "working")
		crashing := s.join(second, "restarted")
		s.awaitEvent(crashing, "working")
		crashing.Kill()

		successor := s.join(second, "restarted")
		s.awaitEvent(steady, "probation/restarted")
		s.awaitEvent(successor, "working")
		s.awaitMember("restarted", row{"shards": 2, "state": "balanced"})
	})
}

func TestVersionsObeyEachOthersRefusalsAndRequests(t *testing.T) {
	onMixedSets(t, func(s shardSet, first, second version) {
		const failure = `no "état" for <this> shard`
		s.awaitEvent(s.join(first, "healthy"), "working")
		failing := s.join(second, "failing", failure)
		s.awaitMember("failing", row{"shards": 0, "error": failure})
		s.awaitMember("healthy", row{"shards": 4})
		failing.End(syscall.SIGTERM)

		s.awaitEvent(s.join(second, "drained"), "working")
		testutil.Must(s, s.tenure(first.operator.with("drain", "--yes", s.name, "drained")).Run())
		s.awaitMember("healthy", row{"shards": 4})
	})
}
