package docs_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

// configTypes names the configuration types by their folders. The tests read their source, because reflection has no comments.
var configTypes = []string{
	"ownership.Timing", "ownership.ExitOnLoss", "ownership/lease.Config", "ownership/memory.StoreOptions",
	"cassandra.Config", "cassandra.FenceConfig", "cassandra.JournalConfig",
	"kafka.Config", "kafka.FenceConfig", "kafka.WorkerConfig",
	"sink.Config", "sqlfence/sqlsink.Config", "sqlfence.Config", "s3fence.Config",
	"ownership/shard.Config", "ownership/shard/shardhttp.Config", "ownership/schedule.Job",
}

// structFields returns the fields of a type that is named as in configTypes.
func structFields(t *testing.T, configType string) []*ast.Field {
	folder, name, _ := strings.Cut(configType, ".")
	files, err := filepath.Glob(filepath.Join("..", folder, "*.go"))
	testutil.Must(t, err)
	for _, path := range files {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		testutil.Must(t, err)
		for node := range ast.Preorder(file) {
			if spec, ok := node.(*ast.TypeSpec); ok && spec.Name.Name == name {
				return spec.Type.(*ast.StructType).Fields.List
			}
		}
	}
	t.Fatalf("%s does not exist", configType)
	return nil
}

var numericType = regexp.MustCompile(`^(time\.Duration|u?int\d*|float\d+)$`)

// numericFields maps each exported duration and number of a configuration type to its comment, on one line.
func numericFields(t *testing.T, configType string) map[string]string {
	comments := map[string]string{}
	for _, field := range structFields(t, configType) {
		for _, name := range field.Names {
			if name.IsExported() && numericType.MatchString(types.ExprString(field.Type)) {
				comments[name.Name] = strings.Join(strings.Fields(field.Doc.Text()+field.Comment.Text()), " ")
			}
		}
	}
	return comments
}

// statesDefault matches a comment that says what the zero value means, or refers to the type that does.
var statesDefault = regexp.MustCompile(`(?i)\b(default|0)\b|see \[lease\.Config]`)

// withoutDefault lists the fields whose zero value is never replaced: it turns a feature off, or is refused.
var withoutDefault = []string{"Granularity", "Retention", "Size", "Slots"}

func TestCommentsStateTheDefaults(t *testing.T) {
	for _, configType := range configTypes {
		for field, text := range numericFields(t, configType) {
			if !statesDefault.MatchString(text) && !slices.Contains(withoutDefault, field) {
				t.Errorf("the comment of %s.%s states no default", configType, field)
			}
		}
	}
}

// documentedTiming maps each field in the table of defaults.md to the text of its default.
func documentedTiming(t *testing.T) map[string]string {
	page, err := os.ReadFile("reference/defaults.md")
	testutil.Must(t, err)
	defaults := map[string]string{}
	for line := range strings.Lines(string(page)) {
		if !strings.HasPrefix(line, "| `") {
			continue
		}
		cells := strings.Split(line, "|")
		for field := range strings.SplitSeq(cells[1], ",") {
			field = strings.Trim(field, " `")
			if _, ok := defaults[field]; ok {
				t.Errorf("defaults.md has two rows for %s", field)
			}
			defaults[field] = strings.TrimSpace(cells[2])
		}
	}
	return defaults
}

// durationOf parses a default such as "250 ms" or "off". It ignores what follows a semicolon.
func durationOf(text string) (time.Duration, error) {
	text, _, _ = strings.Cut(text, ";")
	return time.ParseDuration(strings.NewReplacer(" minute", "m", " ", "", "off", "0").Replace(text))
}

func TestDefaultsPageHasTheTiming(t *testing.T) {
	defaults := documentedTiming(t)
	for field, value := range reflect.ValueOf(ownership.Timing{}.WithDefaults()).Fields() {
		want := time.Duration(value.Int())
		if got, err := durationOf(defaults[field.Name]); err != nil || got != want {
			t.Errorf("defaults.md gives %q for %s, want %v", defaults[field.Name], field.Name, want)
		}
		delete(defaults, field.Name)
	}
	for field := range defaults {
		t.Errorf("defaults.md names %s, which does not exist", field)
	}

	// The table has one column for both backends.
	onCassandra := ownership.Timing{Granularity: time.Second}.WithDefaults()
	onCassandra.Granularity = 0
	if want := (ownership.Timing{}).WithDefaults(); onCassandra != want {
		t.Errorf("the default timing is %+v on Cassandra, and %+v elsewhere", onCassandra, want)
	}
}

// TestDefaultValuesInComments compares the other values that the API exposes.
func TestDefaultValuesInComments(t *testing.T) {
	for field, want := range map[string]time.Duration{"PollEvery": lease.DefaultPollEvery, "AuditEvery": lease.DefaultAuditEvery} {
		_, text, _ := strings.Cut(numericFields(t, "ownership/lease.Config")[field], "Default ")
		if got, err := durationOf(text); err != nil || got != want {
			t.Errorf("the comment of lease.Config.%s gives %q, want %v", field, text, want)
		}
	}

	want := strconv.Itoa(memory.NewStore(memory.StoreOptions{}).Limits().MaxBatch)
	if text := numericFields(t, "ownership/memory.StoreOptions")["MaxBatch"]; !strings.Contains(text, want) {
		t.Errorf("the comment of memory.StoreOptions.MaxBatch is %q, want %s", text, want)
	}
}
