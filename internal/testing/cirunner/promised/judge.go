package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

// stepMark starts a changelog line that permits an incompatible change of the names in it. Lines without it permit nothing,
// because they also mention names that must keep working.
const stepMark = "- **API:**"

var (
	quotedName = regexp.MustCompile("`(\\w+(?:\\.\\w+)+)`")
	// changeLine matches a line of apidiff after .ci/apidiff has put the module's name before it. The groups are the module,
	// the package unless it is the module's own, the name, and the change.
	changeLine     = regexp.MustCompile(`^(\w+) - (?:\./(?:\w+/)*(\w+)\.)?((?:\(\*)?\w+(?:\[[^]]*\])?\)?(?:\.\w+)?)(?:, method set of \S+)?: (.*)`)
	removedPackage = regexp.MustCompile(`^\w+ - package \S*/(\w+): removed$`)
	// promotedMethod matches the method and the embedding type. The line lacks that type's package.
	promotedMethod = regexp.MustCompile(`\.(\w+), method set of \*?(\w+)`)
	changedType    = regexp.MustCompile(`: changed from (.*) to (.*)`)
	internalGroup  = regexp.MustCompile(`/internal/(\w+/)+`)
	receiverSyntax = regexp.MustCompile(`[(*)]|\[.*\]`)
)

// namesWithSteps returns the names in the changelog lines that start with stepMark and are new since the last release.
func namesWithSteps() ([]string, error) {
	text, err := os.ReadFile(".ci/released")
	if err != nil {
		return nil, err
	}
	releases := strings.Fields(string(text))
	last := releases[len(releases)-1]
	diff, err := exec.Command("git", "diff", "--no-ext-diff", "--no-color", last, "--", "CHANGELOG.md").Output()
	if err != nil {
		return nil, fmt.Errorf("comparing the changelog with release %s: %w", last, err)
	}
	return namesInSteps(string(diff)), nil
}

func namesInSteps(diff string) (names []string) {
	for line := range strings.Lines(diff) {
		if strings.HasPrefix(line, "+"+stepMark) {
			for _, m := range quotedName.FindAllStringSubmatch(line, -1) {
				names = append(names, m[1])
			}
		}
	}
	return names
}

// judge returns an error if a change breaks a promised name that no step names, or if it cannot tell.
func judge(change string, promised, withSteps []string) error {
	if isInternalMove(change) {
		return nil
	}
	broken, ok := brokenName(change)
	if !ok {
		return fmt.Errorf("%s\n\tcannot tell which name this breaks; undo the change, or extend internal/testing/cirunner/promised", change)
	}
	promoted := promotedMethod.FindStringSubmatch(change)
	for _, name := range promised {
		breaks := isWithin(name, broken) || promoted != nil && strings.HasSuffix(name, "."+promoted[2]+"."+promoted[1])
		hasStep := slices.ContainsFunc(withSteps, func(step string) bool { return isWithin(name, step) })
		if breaks && !hasStep {
			return fmt.Errorf("%s\n\t`%s` is promised; restore it, or name it or its type in a line of \"What to do\" in CHANGELOG.md that starts with %q",
				change, name, stepMark)
		}
	}
	return nil
}

// isInternalMove reports whether a type differs only in the folder of an internal package. Users can name such a type only by its alias.
func isInternalMove(change string) bool {
	types := changedType.FindStringSubmatch(internalGroup.ReplaceAllString(change, "/internal/"))
	return types != nil && types[1] == types[2]
}

// isWithin reports whether name is outer itself, or belongs to that type or package.
func isWithin(name, outer string) bool { return strings.HasPrefix(name+".", outer+".") }

func brokenName(change string) (_ string, ok bool) {
	if m := removedPackage.FindStringSubmatch(change); m != nil {
		return m[1], true
	}
	m := changeLine.FindStringSubmatch(change)
	subject, _, _ := strings.Cut(change, ":")
	if m == nil || strings.Contains(subject, "/internal/") { // The name of a public alias is not in the line.
		return "", false
	}
	pkg, name := m[2], receiverSyntax.ReplaceAllString(m[3], "")
	if pkg == "" {
		pkg = m[1]
	}
	if strings.HasPrefix(m[4], "added") { // A new method breaks the implementations of its interface.
		name, _, _ = strings.Cut(name, ".")
	}
	return pkg + "." + name, true
}
