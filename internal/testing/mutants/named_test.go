package mutants

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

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

func TestNamedTestsExist(t *testing.T) {
	declared := map[string][]string{}
	for _, g := range groups {
		for _, m := range g.mutants {
			pkg := m.testPackage(g.pkg)
			if declared[pkg] == nil {
				declared[pkg] = testsIn(t, pkg)
			}
			if !slices.ContainsFunc(declared[pkg], m.namedTests().MatchString) {
				t.Errorf("%s: %s has no test %s", m.rule, pkg, m.tests)
			}
		}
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
