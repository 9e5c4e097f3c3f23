//go:build linux

package cirunner_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// newBranch returns a project on a new branch. The suites a and b test the folders with their names.
func newBranch(t *testing.T) project {
	p := newProject(t)
	testutil.Must(t, os.CopyFS(filepath.Join(p.dir, "internal/testing/cirunner/affected"), os.DirFS("affected")))
	p.write(".ci/subjects", "suite:a a/*\nsuite:b b/*\n")
	p.shell("mkdir a b; seq 9 >a/one; touch a/two b/three; commit; git checkout -qb work")
	return p
}

func TestChangedRunsThePartsOfTheChangedFiles(t *testing.T) {
	p := newBranch(t)
	for change, parts := range map[string]string{
		"touch other":                "",
		"echo >>a/one":               "suite:a",
		"touch 'b/new ü'":            "suite:b",
		"rm a/one; commit; commit":   "suite:a",
		"git mv a/one b/one; commit": "suite:a suite:b",
		"git checkout -q main; touch b/later; commit; git checkout -q work": "",
	} {
		p.shell("rm -rf .git/tenure-changed") // The records of another case would change the order of the parts.
		p.shell("git reset -q --hard main; git clean -qf; " + change)
		p.check(call{arguments: "changed main", ran: parts})
	}
}

func TestChangedPassCountsOnlyForTheSameBase(t *testing.T) {
	p := newBranch(t)
	p.shell("echo >>a/one; commit; echo >>a/two")
	p.check(
		call{variables: "FAIL=suite:a", arguments: "changed HEAD", ran: "suite:a", status: 1},
		call{arguments: "changed HEAD", ran: "suite:a", prints: "at size long"},
		call{arguments: "changed HEAD", prints: "1 passed"},
		call{arguments: "changed main", ran: "suite:a"},
		call{arguments: "changed main suite", ran: "suite:a"},
		call{arguments: "full", ran: everyPart},
	)
}

func TestChangedRefusesWhatItCannotSelect(t *testing.T) {
	p := newBranch(t)
	p.check(
		call{arguments: "changed", status: 2, prints: "origin/main"},
		call{arguments: "changed mian", status: 2, prints: "'mian' must be a commit"},
		call{arguments: "changed main suite:a", status: 2, prints: "selects suite:a"},
	)
	p.shell("git mv b c")
	p.check(call{arguments: "changed main list", status: 1, prints: `"b/*" of suite:b matches no file`})
}
