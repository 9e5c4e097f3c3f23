//go:build mutants

package mutants

import (
	"bytes"
	"cmp"
	"encoding/json"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// Of the regular runs, only .ci/run full builds the mutants, so a renamed identifier would otherwise be found late.
func TestEveryMutantTypeChecks(t *testing.T) {
	byFolder := map[string][]mutant{}
	for _, g := range groups {
		for _, m := range g.mutants {
			if strings.HasSuffix(m.file, ".go") {
				byFolder[path.Dir(m.file)] = append(byFolder[path.Dir(m.file)], m)
			}
		}
	}
	for _, folder := range slices.Sorted(maps.Keys(byFolder)) {
		mutants := byFolder[folder]
		inTests := slices.ContainsFunc(mutants, func(m mutant) bool { return strings.HasSuffix(m.file, "_test.go") })
		c := newChecker(t, folder, inTests)
		for _, m := range mutants {
			if err := c.check(m); err != nil {
				t.Errorf("%s: %v", m.rule, err)
			}
		}
	}
}

// listedPackage is a part of the output of go list.
type listedPackage struct {
	Dir, ImportPath, Export string
	GoFiles                 []string
	ImportMap               map[string]string
}

// checker checks the types of the packages in one folder, with one file replaced.
type checker struct {
	positions *token.FileSet
	packages  []checkedPackage
}

type checkedPackage struct {
	files    map[string]*ast.File
	importer types.Importer
}

func newChecker(t *testing.T, folder string, withTests bool) *checker {
	dir, err := filepath.Abs(filepath.Join(root, folder))
	testutil.Must(t, err)
	c := &checker{positions: token.NewFileSet()}
	listed := listPackages(t, dir, withTests)
	for _, p := range listed {
		if p.Dir != dir || strings.HasSuffix(p.ImportPath, ".test") {
			continue
		}
		open := func(path string) (io.ReadCloser, error) {
			return os.Open(listed[cmp.Or(p.ImportMap[path], path)].Export)
		}
		checked := checkedPackage{files: map[string]*ast.File{}, importer: importer.ForCompiler(c.positions, "gc", open)}
		for _, name := range p.GoFiles {
			name = filepath.Join(dir, name)
			checked.files[name], err = parser.ParseFile(c.positions, name, nil, parser.SkipObjectResolution)
			testutil.Must(t, err)
		}
		c.packages = append(c.packages, checked)
	}
	return c
}

// listPackages returns the package in dir and its dependencies, by import path.
func listPackages(t *testing.T, dir string, withTests bool) map[string]listedPackage {
	cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", "-export", "-json=Dir,ImportPath,Export,GoFiles,ImportMap")
	if withTests {
		cmd.Args = append(cmd.Args, "-test")
	}
	cmd.Dir = dir
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	testutil.Must(t, err)
	listed := map[string]listedPackage{}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p listedPackage
		testutil.Must(t, decoder.Decode(&p))
		listed[p.ImportPath] = p
	}
	return listed
}

// check accepts a file for another platform.
func (c *checker) check(m mutant) error {
	name, text, err := m.mutated()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(c.packages, func(p checkedPackage) bool { return p.files[name] != nil })
	if i < 0 {
		return nil
	}
	files := maps.Clone(c.packages[i].files)
	files[name], err = parser.ParseFile(c.positions, name, text, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	config := types.Config{Importer: c.packages[i].importer}
	_, err = config.Check(name, c.positions, slices.Collect(maps.Values(files)), nil)
	return err
}
