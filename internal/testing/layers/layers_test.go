// Package layers_test checks the imports of all packages against the map in CONTRIBUTING.md.
package layers_test

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

var repository = os.DirFS("../../..")

// layers maps each folder in the map of CONTRIBUTING.md to its row. The first row is the highest layer.
type layers map[string]int

func readLayers(t *testing.T) layers {
	text, err := fs.ReadFile(repository, "CONTRIBUTING.md")
	testutil.Must(t, err)
	codeMap, _, _ := strings.Cut(string(text), "\n## Rules")
	rows := layers{}
	for row, cell := range regexp.MustCompile("(?m)^\\| (`[^|]*)").FindAllStringSubmatch(codeMap, -1) {
		for name := range strings.SplitSeq(cell[1], ",") {
			rows[strings.Trim(name, " `")] = row
		}
	}
	return rows
}

// rowOf returns -1 for a package that no row includes.
func (l layers) rowOf(folder string) int {
	if strings.Contains(folder, "/internal/") && strings.HasSuffix(folder, "test") { // A helper of one package's tests.
		return 0
	}
	for ; folder != "."; folder = path.Dir(folder) {
		if row, found := l[folder]; found {
			return row
		}
	}
	return -1
}

// violations describes the packages without a row, and the imports from a higher row. Tests may import anything.
func (l layers) violations(g graph) (found []string) {
	for folder, imports := range g {
		if l.rowOf(folder) < 0 {
			found = append(found, folder+" is in no layer")
		}
		for _, imported := range imports {
			if l.rowOf(imported) < l.rowOf(folder) {
				found = append(found, folder+" imports "+imported+", which is in a higher layer")
			}
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

func TestImportsRunDownwards(t *testing.T) {
	g, err := readGraph(repository)
	testutil.Must(t, err)
	rows := readLayers(t)
	for _, violation := range rows.violations(g) {
		t.Errorf("%s; move the code, or correct the map in CONTRIBUTING.md", violation)
	}
	for folder := range rows {
		if _, err := fs.Stat(repository, folder); err != nil {
			t.Errorf("the map in CONTRIBUTING.md names a missing folder: %v", err)
		}
	}
}

func TestUpwardImportAndUngroupedPackageAreFound(t *testing.T) {
	g := graph{
		"internal/records/blame": {"kafka", "ownership"},
		"internal/sinks/sinkrun": {"kafka", "internal/sinks/sinkpos"},
		"internal/loose":         {},
	}
	want := []string{"internal/loose is in no layer", "internal/records/blame imports kafka, which is in a higher layer"}
	if got := readLayers(t).violations(g); !slices.Equal(got, want) {
		t.Errorf("the violations are %q; want %q", got, want)
	}
}

// isGroup reports whether a package has only the comment on the packages inside it.
func isGroup(folder string) bool {
	return path.Dir(folder) == "internal" || path.Base(folder) == "internal"
}

func TestEachGroupDescribesItsPackages(t *testing.T) {
	g, err := readGraph(repository)
	testutil.Must(t, err)
	for folder := range g {
		group := path.Dir(folder)
		_, hasCode := g[group]
		if !isGroup(group) || !hasCode && path.Dir(group) != "internal" { // A small folder such as ownership/internal needs none.
			continue
		}
		comment, err := fs.ReadFile(repository, group+"/doc.go")
		testutil.Must(t, err)
		if !regexp.MustCompile(`\b` + path.Base(folder) + `\b`).Match(comment) {
			t.Errorf("%s/doc.go does not name %s; add a line", group, path.Base(folder))
		}
	}
}
