// Package docs_test checks the manual's links and compiles its Go code.
package docs_test

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testutil"
)

func pages(t *testing.T) map[string]string {
	texts := map[string]string{}
	for _, pattern := range []string{"../*.md", "../*/*.md"} {
		names, _ := filepath.Glob(pattern)
		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			texts[name] = string(text)
		}
	}
	return texts
}

var (
	codeBlock   = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```")
	link        = regexp.MustCompile(`\]\(([^):#]*)#?([^):]*)\)`)
	heading     = regexp.MustCompile(`(?m)^#+ (.*)`)
	punctuation = regexp.MustCompile(`[^\w -]`)
)

func TestLinks(t *testing.T) {
	texts := pages(t)
	for name, text := range texts {
		for _, m := range link.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
			target, anchor := name, m[2]
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(name), m[1])
			}
			found := anchor == ""
			for _, h := range heading.FindAllStringSubmatch(texts[target], -1) {
				found = found || anchor == strings.ReplaceAll(strings.ToLower(punctuation.ReplaceAllString(h[1], "")), " ", "-")
			}
			if _, err := os.Stat(target); err != nil || !found {
				t.Errorf("%s: broken link %s", name, m[0])
			}
		}
	}
}

// imports lists the packages that the manual's code may use. A leading slash stands for this module.
const imports = `context errors fmt iter log os strconv strings time crypto/tls database/sql encoding/json log/slog net/http sync/atomic /ownership/shard/shardhttp
	github.com/gocql/gocql github.com/twmb/franz-go/pkg/kgo github.com/twmb/franz-go/pkg/sasl/scram
	/cassandra /cassandra/gocqlv2 /kafka /sink /sqlfence /sqlfence/sqlsink /ownership /ownership/fence /ownership/memory /ownership/shard
	/ownership/schedule github.com/robfig/cron/v3 io /s3fence github.com/aws/aws-sdk-go-v2/service/s3
	/ownership/health /ownership/metrics go.opentelemetry.io/otel/metric`

// TestCodeCompiles compiles each page's Go blocks that consist of declarations.
func TestCodeCompiles(t *testing.T) {
	testutil.SkipIfShort(t)
	declaration, compiled := regexp.MustCompile(`^(//.*\n)*(func|type) `), 0
	for name, text := range pages(t) {
		header, code := "package page\n", ""
		for _, m := range codeBlock.FindAllStringSubmatch(text, -1) {
			if m[1] == "go" && declaration.MatchString(m[2]) {
				code += regexp.MustCompile(`// .*`).ReplaceAllString(m[2], "")
			}
		}
		if code == "" {
			continue
		}
		module := ".."
		if strings.Contains(code, "s3fence.") {
			module = "../s3fence"
		}
		if strings.Contains(code, "gocqlv2.") {
			module = "../cassandra/gocqlv2"
			header += "import v2 \"github.com/apache/cassandra-gocql-driver/v2\"\n"
		}
		if module != ".." && !testutil.Long(t) { // It would download and compile another driver.
			continue
		}
		for pkg := range strings.FieldsSeq(imports) {
			if pkg[0] == '/' {
				pkg = "github.com/tenure-go/tenure" + pkg
			}
			if regexp.MustCompile(`\b` + path.Base(strings.TrimSuffix(pkg, "/v3")) + `\.[A-Z]`).MatchString(code) {
				header += fmt.Sprintf("import %q\n", pkg)
			}
		}
		file := filepath.Join(t.TempDir(), "page.go")
		if err := os.WriteFile(file, []byte(header+code), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.CommandContext(t.Context(), "go", "build", "-C", module, file).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
		compiled++
	}
	if compiled == 0 {
		t.Error("no page has Go code")
	}
}
