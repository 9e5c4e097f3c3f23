package main

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"slices"
	"strings"
)

const modulePrefix = "github.com/tenure-go/tenure/"

// A graph has the packages of all modules in the repository, by folder.
type graph map[string]*imports

// imports has the folders that a package imports.
type imports struct{ code, tests []string }

// readGraph parses the files itself, because go list sees only one module, one platform and one set of build tags.
func readGraph(tree fs.FS) (graph, error) {
	g := graph{}
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != "." && (entry.Name() == "testdata" || strings.HasPrefix(entry.Name(), ".")):
			return fs.SkipDir
		case entry.Type().IsRegular() && path.Ext(name) == ".go":
			return g.addFile(tree, name)
		}
		return nil
	})
	return g, err
}

func (g graph) addFile(tree fs.FS, name string) error {
	source, err := fs.ReadFile(tree, name)
	if err != nil {
		return err
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.ImportsOnly)
	if err != nil {
		return err
	}
	folder := path.Dir(name)
	if g[folder] == nil {
		g[folder] = &imports{}
	}
	list := &g[folder].code
	if isTestFile(name) {
		list = &g[folder].tests
	}
	for _, spec := range file.Imports {
		if imported, ok := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), modulePrefix); ok {
			*list = append(*list, imported)
		}
	}
	return nil
}

func isTestFile(name string) bool {
	return strings.HasSuffix(name, "_test.go") || strings.Contains(name, "/testdata/")
}

// affectsTests is affectsCode for the tests of a package.
func (g graph) affectsTests(files []string, folder string, follow func(string) bool) bool {
	if g[folder] == nil {
		return false
	}
	if slices.ContainsFunc(files, func(file string) bool { return g.belongsTo(file, folder) }) {
		return true
	}
	folders := []string{folder}
	for _, imported := range g[folder].tests {
		if follow(imported) {
			folders = append(folders, imported)
		}
	}
	return g.affectsCode(files, folders, follow)
}

// affectsCode reports whether a file belongs to the code of the folders, or of those of their imports that follow accepts.
func (g graph) affectsCode(files, folders []string, follow func(string) bool) bool {
	for i := 0; i < len(folders); i++ {
		folder := folders[i]
		if slices.ContainsFunc(files, func(file string) bool { return !isTestFile(file) && g.belongsTo(file, folder) }) {
			return true
		}
		if g[folder] == nil {
			continue
		}
		for _, imported := range g[folder].code {
			if follow(imported) && !slices.Contains(folders, imported) {
				folders = append(folders, imported)
			}
		}
	}
	return false
}

// belongsTo assigns a file to the nearest package above it, which may embed or read it. A module's requirements belong to all
// of its packages. In a nested module only go.sum counts, because .ci/release changes go.mod without changing a build.
func (g graph) belongsTo(file, folder string) bool {
	owner := path.Dir(file)
	switch {
	case file == "go.mod", file == "go.sum":
		return true
	case path.Base(file) == "go.sum":
		return strings.HasPrefix(folder+"/", owner+"/")
	case path.Base(file) == "go.mod":
		return false
	case file == "README.md": // The tests of the manual compile its code.
		return folder == "docs"
	}
	for g[owner] == nil && owner != "." {
		owner = path.Dir(owner)
	}
	return owner == folder
}
