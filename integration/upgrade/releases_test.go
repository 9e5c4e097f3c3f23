//go:build linux

package upgrade_test

import (
	"os"
	"slices"
	"testing"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
)

// The releases that added stored formats.
const (
	firstRelease = "ccf0474"
	// sqlRelease added shard sets, journals, SQL fences and the command.
	sqlRelease = "9e5bb56"
	// queueRelease added lock queues, job records, probation, health reports, sink requests, stored blocks and s3fence.
	queueRelease = "b1cf6ea"
	// deadLetterRelease added dead letters, the metadata of committed offsets, session files, the quarantine, and pauses.
	deadLetterRelease = "dcfad77"
	// stateRelease added changelogs, Kafka checkpoints, and the build in probation hints.
	stateRelease = "33095a9"
	// timerRelease added timers.
	timerRelease = "6046d96"
)

func TestMain(m *testing.M) { os.Exit(cluster.Run(child.WithBuilds(m))) }

// includes reports whether a commit has the features of a release.
func includes(t *testing.T, commit, release string) bool {
	commits := child.Releases(t)
	first := slices.Index(commits, release)
	if first < 0 {
		t.Fatalf(".ci/released lacks %s", release)
	}
	return slices.Contains(commits[first:], commit)
}

// lacksFiles lists the releases that cannot build all files of a program. The hash is the build tag that leaves those out.
var lacksFiles = map[string][]string{"service": {firstRelease}, "tally": {deadLetterRelease, stateRelease}}

// build compiles the current program in a directory of this package against a release and against the current library.
func build(t *testing.T, commit, program string) (released, current string) {
	args := []string{"./upgrade/" + program}
	if slices.Contains(lacksFiles[program], commit) {
		args = slices.Insert(args, 0, "-tags", commit)
	}
	released = release(t, commit).Build(t, "integration", args...)
	current = child.WorkTree.Build(t, "integration", args...)
	return released, current
}

// release returns the files of a commit, with the current test programs.
func release(t *testing.T, commit string) child.Tree {
	return child.Release(t, commit, "integration/upgrade")
}

// inBothOrders runs a test with each version as the first one, in parallel.
func inBothOrders[T any](t *testing.T, released, current T, test func(t *testing.T, first, second T)) {
	t.Run("released-first", func(t *testing.T) {
		t.Parallel()
		test(t, released, current)
	})
	t.Run("current-first", func(t *testing.T) {
		t.Parallel()
		test(t, current, released)
	})
}
