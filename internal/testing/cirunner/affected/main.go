// Affected prints what .ci/run changed must test. It runs in the root of the repository, and reads the names of the changed
// files from standard input. Each line of its output is either "part NAME", for a part in .ci/subjects, or "package FOLDER",
// for a package whose tests compile a changed file.
package main

import (
	"fmt"
	"io"
	"io/fs"
	"log"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
)

func main() {
	if err := run(os.DirFS("."), os.Stdin, os.Stdout); err != nil {
		log.Fatal(err)
	}
}

func run(tree fs.FS, input io.Reader, output io.Writer) error {
	list, err := io.ReadAll(input)
	if err != nil {
		return err
	}
	files := strings.FieldsFunc(string(list), func(r rune) bool { return r == '\n' })
	g, err := readGraph(tree)
	if err != nil {
		return err
	}
	parts, err := readParts(tree)
	if err != nil {
		return err
	}
	for _, p := range parts {
		if p.isAffected(g, files) {
			fmt.Fprintln(output, "part", p.name)
		}
	}
	for _, folder := range slices.Sorted(maps.Keys(g)) {
		if g.affectsTests(files, folder, everyPackage) {
			fmt.Fprintln(output, "package", folder)
		}
	}
	return nil
}

// A part is a line of .ci/subjects, which explains the rules.
type part struct {
	name     string
	subjects []string
}

// readParts refuses a subject that matches nothing, so that a rename cannot silently disable a part.
func readParts(tree fs.FS) ([]part, error) {
	text, err := fs.ReadFile(tree, ".ci/subjects")
	if err != nil {
		return nil, err
	}
	var parts []part
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		fields := strings.Fields(line)
		if len(fields) == 0 {
			continue
		}
		p := part{name: fields[0], subjects: fields[1:]}
		for _, subject := range p.subjects {
			if matches, _ := fs.Glob(tree, subject); len(matches) == 0 {
				return nil, fmt.Errorf(".ci/subjects: %q of %s matches no file; correct or remove it", subject, p.name)
			}
		}
		parts = append(parts, p)
	}
	return parts, nil
}

func (p part) isAffected(g graph, files []string) bool {
	if suite, ok := strings.CutPrefix(p.name, "suite:"); ok && g.affectsTests(files, "integration/"+suite, isPrivate) {
		return true
	}
	for _, subject := range p.subjects {
		for _, file := range files {
			matches, _ := path.Match(subject, file)
			isUnitTest := isTestFile(file) && !strings.HasSuffix(subject, "_test.go")
			if matches && !isUnitTest {
				return true
			}
		}
		if g[subject] != nil && g.affectsCode(files, []string{subject}, isPrivate) {
			return true
		}
	}
	return false
}

func everyPackage(string) bool { return true }

// isPrivate reports whether a package is a part of its importers: an internal package, a conformance suite or a suite's helper.
func isPrivate(folder string) bool {
	return strings.Contains("/"+folder, "/internal/") || strings.Contains(folder+"/", "test/") || strings.HasPrefix(folder, "integration/")
}
