package main

import (
	"io/fs"
	"regexp"
	"strings"
)

var (
	manualPage   = regexp.MustCompile(`^(README|docs/.*|compose/README)\.md$`)
	exampleFile  = regexp.MustCompile(`^examples/.*\.go$|/example(_\w+)?_test\.go$`)
	markdownCode = regexp.MustCompile("(?s)```.*?```|`[^`\n]+`")
	selector     = regexp.MustCompile(`\w+(\.\w+)*`)
)

// mentions has the words in the code of a manual and its examples. A word that follows a package or a type is stored with it, as in
// kafka.Open. Any other word counts for every name that ends in it, so a doubtful name is promised.
type mentions map[string]bool

func (m mentions) includes(name string) bool {
	parts := strings.Split(name, ".")
	last := len(parts) - 1
	return m[parts[last]] || m[parts[last-1]+"."+parts[last]]
}

func readMentions(tree fs.FS, exported []string) (mentions, error) {
	qualified := qualifiedWords(exported)
	found := mentions{}
	err := fs.WalkDir(tree, ".", func(file string, _ fs.DirEntry, err error) error {
		isPage := manualPage.MatchString(file)
		if err != nil || !isPage && !exampleFile.MatchString(file) {
			return err
		}
		text, err := fs.ReadFile(tree, file)
		code := string(text)
		if isPage {
			code = strings.Join(markdownCode.FindAllString(code, -1), "\n")
		}
		found.add(code, qualified)
		return err
	})
	return found, err
}

// qualifiedWords returns the last two parts of each name.
func qualifiedWords(exported []string) map[string]bool {
	pairs := map[string]bool{}
	for _, name := range exported {
		parts := strings.Split(name, ".")
		pairs[strings.Join(parts[len(parts)-2:], ".")] = true
	}
	return pairs
}

func (m mentions) add(code string, qualified map[string]bool) {
	for _, chain := range selector.FindAllString(code, -1) {
		previous := ""
		for word := range strings.SplitSeq(chain, ".") {
			if pair := previous + "." + word; qualified[pair] {
				m[pair] = true
			} else {
				m[word] = true
			}
			previous = word
		}
	}
}
