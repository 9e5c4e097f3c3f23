//go:build mutants

package mutants

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// TestMutants builds each mutant and requires one of its tests to fail. A build error or a timeout does not count.
func TestMutants(t *testing.T) {
	for _, g := range groups {
		for _, m := range g.mutants {
			t.Run(g.name+"/"+m.rule, func(t *testing.T) {
				t.Parallel()
				m.run(t, m.testPackage(g.pkg))
			})
		}
	}
}

// run requires a failure from the mutant's tests, which are in pkg.
func (m mutant) run(t *testing.T, pkg string) {
	binary := m.build(t, pkg, buildFlag(pkg))
	// Up to 20 runs, because the goroutine schedule can hide a fault.
	cmd := exec.CommandContext(t.Context(), binary, "-test.run", m.tests, "-test.count=20", "-test.failfast", "-test.timeout=10m")
	cmd.Dir = filepath.Join(root, pkg)
	// The tests have the same size in every run, and include the long cases and all fault pairs.
	cmd.Env = append(os.Environ(), "TENURE_SIZE=long", "TENURE_FAULT_PAIRS=1")
	start := time.Now()
	out, _ := cmd.CombinedOutput()
	if err := caught(string(out)); err != nil {
		t.Fatalf("%s: %v\n%.20000s", m.tests, err, out)
	}
	fromFailure := out[failure.FindIndex(out)[0]:] // The library's log comes first, and can be long.
	t.Logf("caught after %.1f s:\n%.1000s", time.Since(start).Seconds(), fromFailure)
}

// The build of a mutant takes longer than its test.
const quickCompilation = "-gcflags=github.com/tenure-go/...=-N -l -dwarf=false"

// buildFlag returns the flag for go test that the tests of pkg need.
func buildFlag(pkg string) string {
	if pkg == simulation {
		return "-tags=synctests"
	}
	return quickCompilation
}

// build compiles the tests of pkg with the mutant's edits and a flag for go test, and returns the binary's path.
func (m mutant) build(t *testing.T, pkg, flag string) string {
	t.Helper()
	path, text, err := m.mutated()
	if err != nil {
		t.Fatal(err)
	}
	sources := m.testSources(t, pkg)
	sources[path] = text
	file := writeOverlay(t, sources)
	binary := filepath.Join(t.TempDir(), "mutant.test")
	cmd := exec.CommandContext(t.Context(), "go", "test", "-c", "-o", binary, "-vet=off",
		"-ldflags=-s -w", flag, "-overlay", file)
	cmd.Dir = filepath.Join(root, pkg)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("the mutant does not compile: %v\n%s", err, out)
	}
	return binary
}

// testSources returns the test files of pkg by path. The tests that the mutant does not name become blank functions, for
// which the compiler generates no code.
func (m mutant) testSources(t *testing.T, pkg string) map[string]string {
	dir, err := filepath.Abs(filepath.Join(root, pkg))
	testutil.Must(t, err)
	paths, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	testutil.Must(t, err)
	named := m.namedTests()
	sources := map[string]string{}
	for _, path := range paths {
		source, err := os.ReadFile(path)
		testutil.Must(t, err)
		sources[path] = testFunction.ReplaceAllStringFunc(string(source), func(declaration string) string {
			if named.MatchString(declaration) {
				return declaration
			}
			return "func _(t "
		})
	}
	return sources
}

// writeOverlay returns a file for the flag -overlay that replaces the sources at these paths.
func writeOverlay(t *testing.T, sources map[string]string) string {
	dir := t.TempDir()
	replacements := map[string]string{}
	for path, text := range sources {
		replacement := filepath.Join(dir, strconv.Itoa(len(replacements)))
		testutil.Must(t, os.WriteFile(replacement, []byte(text), 0o600))
		replacements[path] = replacement
	}
	overlay, err := json.Marshal(struct{ Replace map[string]string }{replacements})
	testutil.Must(t, err)
	file := filepath.Join(dir, "overlay.json")
	testutil.Must(t, os.WriteFile(file, overlay, 0o600))
	return file
}
