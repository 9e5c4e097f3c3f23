package layers_test

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"strings"
)

const modulePrefix = "github.com/tenure-go/tenure/"

// A graph has the packages of all modules in the repository, by folder. Each has the folders that it imports outside its tests.
type graph map[string][]string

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
	imports := g[folder]
	for _, spec := range file.Imports {
		if imported, ok := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), modulePrefix); ok && !strings.HasSuffix(name, "_test.go") {
			imports = append(imports, imported)
		}
	}
	g[folder] = imports
	return nil
}
