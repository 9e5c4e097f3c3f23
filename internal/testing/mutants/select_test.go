package mutants

import (
	"cmp"
	"flag"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

var changedList = flag.String("changed", "", "a file that lists changed files; selects only their mutants")

var (
	testFunction = regexp.MustCompile(`(?m)^func Test\w+\(t `)
	word         = regexp.MustCompile(`\w+`)
)

func (m mutant) testPackage(groupPackage string) string {
	return cmp.Or(m.pkg, groupPackage, path.Dir(m.file))
}

// namedTests matches at least the declarations of the mutant's tests.
func (m mutant) namedTests() *regexp.Regexp {
	return regexp.MustCompile(strings.Join(word.FindAllString(m.tests, -1), "|"))
}

// selected returns the mutants that the flag -changed selects, or all without the flag.
func selected(t *testing.T, mutants []mutant, groupPackage string) []mutant {
	if *changedList == "" {
		return mutants
	}
	list, err := os.ReadFile(*changedList)
	testutil.Must(t, err)
	files := strings.Split(string(list), "\n")
	return slices.DeleteFunc(slices.Clone(mutants), func(m mutant) bool {
		return !slices.ContainsFunc(files, func(file string) bool { return m.dependsOn(file, groupPackage) })
	})
}

// dependsOn reports whether a file has the mutant's code, its definition or one of its tests.
func (m mutant) dependsOn(file, groupPackage string) bool {
	if file == m.file {
		return true
	}
	hasDefinitions := path.Dir(file) == "internal/testing/mutants"
	hasTests := path.Dir(file) == m.testPackage(groupPackage)
	if !strings.HasSuffix(file, "_test.go") || !hasDefinitions && !hasTests {
		return false
	}
	source, err := os.ReadFile(filepath.Join(root, file))
	if err != nil { // A deleted file may have had any test.
		return hasTests
	}
	if hasDefinitions {
		return strings.Contains(string(source), strconv.Quote(m.rule))
	}
	declarations := testFunction.FindAllString(string(source), -1)
	onlyHelpers := len(declarations) == 0
	return onlyHelpers || slices.ContainsFunc(declarations, m.namedTests().MatchString)
}

// .ci/run changed reads the names of the subtests, which are the groups with a selected mutant.
func TestNamedTestsExist(t *testing.T) {
	declared := map[string][]string{}
	for _, g := range groups {
		mutants := selected(t, g.mutants, g.pkg)
		if len(mutants) == 0 {
			continue
		}
		t.Run(g.name, func(t *testing.T) {
			for _, m := range mutants {
				pkg := m.testPackage(g.pkg)
				if declared[pkg] == nil {
					declared[pkg] = testsIn(t, pkg)
				}
				if !slices.ContainsFunc(declared[pkg], m.namedTests().MatchString) {
					t.Errorf("%s: %s has no test %s", m.rule, pkg, m.tests)
				}
			}
		})
	}
}

func testsIn(t *testing.T, pkg string) (declarations []string) {
	files, err := filepath.Glob(filepath.Join(root, pkg, "*_test.go"))
	testutil.Must(t, err)
	for _, file := range files {
		source, err := os.ReadFile(file)
		testutil.Must(t, err)
		declarations = append(declarations, testFunction.FindAllString(string(source), -1)...)
	}
	return declarations
}

func TestChangedFilesSelectAMutant(t *testing.T) {
	m := deposedMutants[0]
	for file, want := range map[string]bool{
		m.file: true,
		"internal/testing/mutants/deposed_test.go": true,
		engine + "/deposed_test.go":                true,
		engine + "/deleted_test.go":                true,
		engine + "/budget_test.go":                 false,
		"cassandra/deleted_test.go":                false,
		"internal/testing/mutants/lease_test.go":   false,
		"internal/testing/mutants/doc.go":          false,
	} {
		if got := m.dependsOn(file, "kafka"); got != want {
			t.Errorf("%s selects the mutant: %t, want %t", file, got, want)
		}
	}
}
