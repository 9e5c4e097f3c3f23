//go:build linux

package upgrade_test

import (
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testutil"
)

// The releases that added stored formats.
const (
	firstRelease = "ccf0474"
	// sqlRelease added shard sets, journals, SQL fences and the command.
	sqlRelease = "9e5bb56"
	// queueRelease added lock queues, job records, probation, health reports, sink requests, stored blocks and s3fence.
	queueRelease = "b1cf6ea"
	// lateRequestRelease stopped late requests from joining the next transaction.
	lateRequestRelease = "dcfad77"
	// stateRelease added changelogs, Kafka checkpoints, and the build in probation hints.
	stateRelease = "33095a9"
)

// builds has the sources of the releases and all binaries, so that the tests share them.
var builds struct {
	sync.Mutex
	dir string
}

func TestMain(m *testing.M) {
	var err error
	if builds.dir, err = os.MkdirTemp("", "tenure-upgrade-"); err != nil {
		log.Fatal(err)
	}
	status := cluster.Run(m)
	os.RemoveAll(builds.dir)
	os.Exit(status)
}

// releasesSince returns the short hashes of a release and of all later ones.
func releasesSince(t *testing.T, first string) []string {
	text, err := os.ReadFile("../../.ci/released")
	if err != nil {
		t.Fatal(err)
	}
	var commits []string
	for hash := range strings.FieldsSeq(string(text)) {
		commits = append(commits, hash[:7])
	}
	start := slices.Index(commits, first)
	if start < 0 {
		t.Fatalf(".ci/released lacks %s", first)
	}
	return commits[start:]
}

// includes reports whether a commit has the features of a release.
func includes(t *testing.T, commit, release string) bool {
	return slices.Contains(releasesSince(t, release), commit)
}

func forEachRelease(t *testing.T, first string, test func(t *testing.T, commit string)) {
	commits := releasesSince(t, first)
	for i, commit := range commits {
		t.Run(commit, func(t *testing.T) {
			if i < len(commits)-1 {
				testutil.FullOnly(t)
			}
			test(t, commit)
		})
	}
}

// build compiles the program in a directory of this package against a release and against the current library.
func build(t *testing.T, commit, program string) (released, current string) {
	return buildPackage(t, commit, "integration", "upgrade/"+program)
}

// buildPackage compiles a package in a release and in the current tree. The release gets the current test programs.
func buildPackage(t *testing.T, commit, module, path string) (released, current string) {
	const script = `set -euo pipefail
		commit=$1 tree=$2 module=$3 package=$4 binary=$5
		if [ ! -d "$tree" ]; then
			mkdir "$tree"
			git -C ../.. archive "$commit" | tar -x -C "$tree"
			rm -rf "$tree/integration/upgrade"
			cp -r . "$tree/integration/upgrade"
		fi
		go build -C "../../$module" -tags "$commit" -o "$binary-current" "./$package"
		go build -C "$tree/$module" -tags "$commit" -o "$binary-released" "./$package"`
	builds.Lock()
	defer builds.Unlock()
	tree := filepath.Join(builds.dir, commit)
	binary := tree + "-" + filepath.Base(path)
	released = binary + "-released"
	current = binary + "-current"
	if _, err := os.Stat(released); err == nil {
		return released, current
	}
	args := []string{"-c", script, "build", commit, tree, module, path, binary}
	if out, err := exec.CommandContext(t.Context(), "bash", args...).CombinedOutput(); err != nil {
		t.Fatalf("building both versions (this needs a clone with its history): %v\n%s", err, out)
	}
	return released, current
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
