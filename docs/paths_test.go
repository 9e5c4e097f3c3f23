package docs_test

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// pageInCode matches the path of a page, with any section that is quoted before it or follows it as an anchor.
var pageInCode = regexp.MustCompile(`(?:"([^"\\]+)\\?" in )?(docs/[\w/-]+\.md)(?:#([\w-]+))?`)

// Errors, comments and the dashboard contain paths of pages, and those must exist. The search leaves out the tests in docs and
// internal/testing/cirunner, which contain former and invented paths on purpose.
func TestCodeNamesExistingPages(t *testing.T) {
	lines, err := exec.CommandContext(t.Context(), "git", "-C", "..", "grep", "-I", "docs/", "--",
		":!*.md", ":!docs", ":!internal/testing/cirunner").Output()
	if err != nil {
		t.Skip("not applicable: this is no clone:", err)
	}
	texts := pages(t)
	for line := range strings.Lines(string(lines)) {
		file, _, _ := strings.Cut(line, ":")
		for _, m := range pageInCode.FindAllStringSubmatch(line, -1) {
			text, exists := texts["../"+m[2]]
			anchor := anchorOf(m[1]) + m[3]
			if !exists || anchor != "" && !slices.Contains(anchors(text), anchor) {
				t.Errorf("%s names %s, which does not exist", file, m[0])
			}
		}
	}
}
