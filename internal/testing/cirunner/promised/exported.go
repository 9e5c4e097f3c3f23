package main

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// private matches the folders that users do not import.
var private = regexp.MustCompile(`(^|/)(internal|integration|examples|cmd|docs)(/|$)`)

// exportedNames returns the sorted names of all modules in a tree, as in kafka.Open and kafka.Config.Group.
func exportedNames(tree string) ([]string, error) {
	var names []string
	err := fs.WalkDir(os.DirFS(tree), ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Name() != "go.mod" || private.MatchString(file) {
			return err
		}
		packages, err := publicPackages(filepath.Join(tree, filepath.Dir(file)))
		for _, pkg := range packages {
			names = append(names, namesOf(pkg)...)
		}
		return err
	})
	slices.Sort(names)
	return slices.Compact(names), err
}

func publicPackages(module string) ([]*types.Package, error) {
	list := exec.Command("go", "list", "-C", module, "-export", "-f", "{{.ImportPath}} {{.Export}}", "./...")
	list.Stderr = os.Stderr
	output, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("compiling %s: %w", module, err)
	}
	var packages []*types.Package
	for line := range strings.Lines(string(output)) {
		path, exportFile, _ := strings.Cut(strings.TrimSpace(line), " ")
		if private.MatchString(path) || exportFile == "" {
			continue
		}
		open := func(string) (io.ReadCloser, error) { return os.Open(exportFile) }
		pkg, err := importer.ForCompiler(token.NewFileSet(), "gc", open).Import(path)
		if err != nil {
			return nil, err
		}
		packages = append(packages, pkg)
	}
	return packages, nil
}

func namesOf(pkg *types.Package) (names []string) {
	for _, name := range pkg.Scope().Names() {
		if !token.IsExported(name) {
			continue
		}
		qualified := pkg.Name() + "." + name
		names = append(names, qualified)
		if typeName, ok := pkg.Scope().Lookup(name).(*types.TypeName); ok {
			for _, member := range membersOf(typeName.Type()) {
				if token.IsExported(member) {
					names = append(names, qualified+"."+member)
				}
			}
		}
	}
	return names
}

// membersOf returns the names of a type's methods and fields.
func membersOf(t types.Type) (members []string) {
	if s, ok := t.Underlying().(*types.Struct); ok {
		for field := range s.Fields() {
			members = append(members, field.Name())
		}
	}
	if !types.IsInterface(t) {
		t = types.NewPointer(t)
	}
	for method := range types.NewMethodSet(t).Methods() {
		members = append(members, method.Obj().Name())
	}
	return members
}
