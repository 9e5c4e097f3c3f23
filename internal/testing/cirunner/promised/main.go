// Promised keeps the exported names that a release's manual and examples show. It runs in the root of the repository.
//
//	promised record TREE   adds the names that TREE shows to .ci/promised, and drops those that TREE no longer exports
//	promised check         reads apidiff's incompatible changes, and fails if one breaks a promised name without an upgrade step
//	promised steps         prints the names that the upgrade steps since the last release name
package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"strings"
)

const listFile = ".ci/promised"

func main() {
	log.SetFlags(0)
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(args []string) error {
	switch {
	case len(args) == 2 && args[0] == "record":
		return record(args[1])
	case slices.Equal(args, []string{"check"}):
		return check(os.Stdin)
	case slices.Equal(args, []string{"steps"}):
		names, err := namesWithSteps()
		fmt.Println(strings.Join(names, "\n"))
		return err
	}
	return errors.New("usage: promised record TREE | check | steps")
}

func promisedNames() ([]string, error) {
	text, err := os.ReadFile(listFile)
	return strings.Fields(string(text)), err
}

func record(tree string) error {
	earlier, err := promisedNames()
	if err != nil {
		return err
	}
	names, err := exportedNames(tree)
	if err != nil {
		return err
	}
	shown, err := readMentions(os.DirFS(tree), names)
	if err != nil {
		return err
	}
	var list strings.Builder
	for _, name := range names {
		if slices.Contains(earlier, name) || shown.includes(name) {
			list.WriteString(name + "\n")
		}
	}
	return os.WriteFile(listFile, []byte(list.String()), 0o644)
}

func check(input io.Reader) error {
	changes, err := io.ReadAll(input)
	if err != nil {
		return err
	}
	promised, err := promisedNames()
	if err != nil {
		return err
	}
	withSteps, err := namesWithSteps()
	if err != nil {
		return err
	}
	var faults []error
	for change := range strings.Lines(string(changes)) {
		faults = append(faults, judge(strings.TrimSpace(change), promised, withSteps))
	}
	return errors.Join(faults...)
}
