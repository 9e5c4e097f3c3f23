package docs_test

import (
	"go/ast"
	doccomment "go/doc/comment"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// notGo lists the beginnings of the formulas, diagrams, tables and shell commands in the package documentation. Every other
// code block counts as Go, so that a sample with a syntax error cannot pass as text.
var notGo = []string{
	"3 · RenewEvery",
	"503 ",
	"Released\n",
	"cd examples/",
	"safe deadline =",
}

// TestDocCommentsCompile compiles each Go sample in the documentation of the public packages, in the module of its package.
// A sample consists of declarations, or is the body of a test. If a block that is not Go fails here, add it to notGo.
func TestDocCommentsCompile(t *testing.T) {
	testutil.SkipIfShort(t)
	compiled := 0
	for _, name := range publicFiles(t) {
		for _, sample := range goSamples(t, name) {
			if !declaration.MatchString(sample) {
				sample = "func _(t *testing.T) {\n" + sample + "}\n"
			}
			source := goFile{declarations: sample}.source()
			compile(t, name, filepath.Dir(name), source)
			compiled++
		}
	}
	if compiled == 0 {
		t.Error("no doc comment has Go code")
	}
}

// publicFiles returns the Go files of all modules, except tests and the folders that users do not import.
func publicFiles(t *testing.T) []string {
	const root = ".."
	private := []string{"cmd", "integration", "internal", "testdata", "vendor"}
	var names []string
	err := filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || name == root:
			return err
		case entry.IsDir():
			if strings.HasPrefix(entry.Name(), ".") || slices.Contains(private, entry.Name()) {
				return filepath.SkipDir
			}
		case strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go"):
			names = append(names, name)
		}
		return nil
	})
	testutil.Must(t, err)
	return names
}

// goSamples returns the Go blocks in a file's package comment, and in the comments of its exported names. It skips programs.
func goSamples(t *testing.T, name string) []string {
	file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
	testutil.Must(t, err)
	if file.Name.Name == "main" {
		return nil
	}
	ast.FileExports(file)
	var samples []string
	var comments doccomment.Parser
	for node := range ast.Preorder(file) {
		group, ok := node.(*ast.CommentGroup)
		if !ok {
			continue
		}
		for _, block := range comments.Parse(group.Text()).Content {
			if code, ok := block.(*doccomment.Code); ok && isGo(code.Text) {
				samples = append(samples, code.Text)
			}
		}
	}
	return samples
}

func isGo(block string) bool {
	block = strings.TrimSpace(block)
	return !slices.ContainsFunc(notGo, func(start string) bool { return strings.HasPrefix(block, start) })
}
