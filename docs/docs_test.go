// Package docs_test checks the manual's links and compiles the Go code in the manual and in doc comments.
package docs_test

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// pages maps the path of each Markdown file in the repository to its text. The paths begin with "../".
func pages(t *testing.T) map[string]string {
	const root = ".."
	texts := map[string]string{}
	err := filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || name == root:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "node_modules", "vendor"}, entry.Name()):
			return filepath.SkipDir
		case entry.IsDir() || filepath.Ext(name) != ".md":
			return nil
		}
		text, err := os.ReadFile(name)
		texts[name] = string(text)
		return err
	})
	testutil.Must(t, err)
	return texts
}

var (
	codeBlock   = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```")
	link        = regexp.MustCompile(`\]\(([^):#]*)#?([^):]*)\)`)
	heading     = regexp.MustCompile(`(?m)^#+ (.*)`)
	punctuation = regexp.MustCompile(`[^\w -]`)
)

// anchorOf returns the anchor that GitHub gives a heading.
func anchorOf(title string) string {
	return strings.ReplaceAll(strings.ToLower(punctuation.ReplaceAllString(title, "")), " ", "-")
}

func anchors(page string) (all []string) {
	for _, h := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1) {
		all = append(all, anchorOf(h[1]))
	}
	return all
}

func TestLinks(t *testing.T) {
	texts := pages(t)
	for name, text := range texts {
		for _, m := range link.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
			target, anchor := name, m[2]
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(name), m[1])
			}
			found := anchor == "" || slices.Contains(anchors(texts[target]), anchor)
			if _, err := os.Stat(target); err != nil || !found {
				t.Errorf("%s: broken link %s", name, m[0])
			}
		}
	}
}

// imports lists the packages that the manual and doc comments may use. A leading slash stands for this module.
const imports = `context errors fmt iter log os os/signal syscall flag strconv strings time crypto/tls database/sql encoding/json log/slog net/http sync sync/atomic /ownership/shard/shardhttp
	github.com/gocql/gocql github.com/twmb/franz-go/pkg/kgo github.com/twmb/franz-go/pkg/sasl/scram
	/cassandra /cassandra/cqlfake /cassandra/gocqlv2 /kafka /kafka/workertest /sink /sqlfence /sqlfence/sqlsink /ownership /ownership/fence /ownership/memory /ownership/shard
	/ownership/schedule github.com/robfig/cron/v3 io /s3fence github.com/aws/aws-sdk-go-v2/service/s3
	/ownership/health /ownership/metrics go.opentelemetry.io/otel/metric testing testing/synctest github.com/twmb/franz-go/pkg/kfake`

var (
	declaration   = regexp.MustCompile(`^(//.*\n)*(func|type|const) `)
	fileStart     = regexp.MustCompile(`^(//.*\n)*(package|import) `)
	packageClause = regexp.MustCompile(`(?m)^package \w+`)
	comment       = regexp.MustCompile(`// .*`)
)

// A goFile is made of the Go blocks of one page.
type goFile struct {
	start        string // A block with a package clause or imports. It must import all that it uses.
	declarations string // The blocks that follow it.
}

// goFiles joins the Go blocks of a page. A block with a package clause or imports begins a new file. Blocks of statements
// are left out.
func goFiles(text string) []goFile {
	var files []goFile
	for _, m := range codeBlock.FindAllStringSubmatch(text, -1) {
		switch {
		case m[1] != "go":
		case fileStart.MatchString(m[2]):
			files = append(files, goFile{start: m[2]})
		case declaration.MatchString(m[2]):
			if len(files) == 0 {
				files = append(files, goFile{})
			}
			files[len(files)-1].declarations += m[2]
		}
	}
	return files
}

// source adds the imports that only the declarations need. The package is never main, which saves the time to link it.
func (f goFile) source() string {
	header := "package page\n"
	uses := func(code, name string) bool {
		return regexp.MustCompile(`\b` + name + `\.[A-Z]`).MatchString(comment.ReplaceAllString(code, ""))
	}
	add := func(name, pkg string) {
		imported := strings.Contains(f.start, strconv.Quote(pkg))
		if uses(f.declarations, name) && !uses(f.start, name) && !imported {
			header += fmt.Sprintf("import %s %q\n", name, pkg)
		}
	}
	add("v2", "github.com/apache/cassandra-gocql-driver/v2")
	for pkg := range strings.FieldsSeq(imports) {
		if pkg[0] == '/' {
			pkg = "github.com/tenure-go/tenure" + pkg
		}
		add(path.Base(strings.TrimSuffix(pkg, "/v3")), pkg)
	}
	return header + packageClause.ReplaceAllString(f.start, "") + f.declarations
}

// moduleFor returns the folder of a module that requires all that the source imports.
func moduleFor(source string) string {
	switch {
	case strings.Contains(source, `tenure/s3fence"`):
		return "../s3fence"
	case strings.Contains(source, `/gocqlv2"`):
		return "../cassandra/gocqlv2"
	case strings.Contains(source, `/examples/recipes"`):
		return "../examples/recipes"
	case strings.Contains(source, `"modernc.org/sqlite"`):
		return "../examples/sql"
	case strings.Contains(source, `"github.com/jackc/pgx/`):
		return "../integration"
	case strings.Contains(source, `/otel/propagation"`):
		return "../integration"
	}
	return ".."
}

// TestCodeCompiles compiles each page's Go blocks that consist of declarations.
func TestCodeCompiles(t *testing.T) {
	testutil.SkipIfShort(t)
	compiled := 0
	for name, text := range pages(t) {
		for _, f := range goFiles(text) {
			source := f.source()
			module := moduleFor(source)
			if module != ".." && !testutil.Long(t) { // It would download and compile another driver.
				continue
			}
			compile(t, name, module, source)
			compiled++
		}
	}
	if compiled == 0 {
		t.Error("no page has Go code")
	}
}

// compile builds source in the module that contains folder. A failure names origin, the file that has the sample.
func compile(t *testing.T, origin, folder, source string) {
	t.Helper()
	if out, err := build(t, folder, source); err != nil {
		t.Errorf("%s: %v\n%s", origin, err, out)
	}
}

func build(t *testing.T, folder, source string) (output []byte, _ error) {
	file := filepath.Join(t.TempDir(), "page.go")
	testutil.Must(t, os.WriteFile(file, []byte(source), 0o600))
	// Without -e, the compiler stops after ten errors.
	return exec.CommandContext(t.Context(), "go", "build", "-C", folder, "-gcflags=-e", file).CombinedOutput()
}
