package models

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

var (
	useSpin   = flag.Bool("spin", false, "run the searches, which need Spin, gcc and tcc")
	showTrace = flag.Bool("counterexamples", false, "print the expected counterexamples too")
)

// scenario is one search through all states of a model.
type scenario struct {
	bounds   string   // the model's parameters, as in "FAULTS=2 MOVES=1"
	without  string   // the rule to switch off, if any
	violates string   // the invariant that must have a counterexample; if empty, all invariants must hold
	reaches  []string // goals that the search must reach, so that a model which stops early does not pass
	large    bool     // only the long tests run the scenario
}

func (s scenario) name() string {
	if s.without == "" {
		return s.bounds
	}
	return "without " + s.without + " " + s.bounds
}

// check tests the model whose main file is name.pml.
func check(t *testing.T, name string, scenarios []scenario) {
	t.Parallel()
	t.Run("every rule has a counterexample", func(t *testing.T) {
		for _, rule := range rulesOf(t, name) {
			needsRule := func(s scenario) bool { return s.without == rule && s.violates != "" }
			if !slices.ContainsFunc(scenarios, needsRule) {
				t.Errorf("no scenario fails without the rule %s; add one, or remove the rule", rule)
			}
		}
	})
	if !*useSpin {
		return
	}
	for _, s := range scenarios {
		if s.large && !testutil.Long(t) {
			continue
		}
		t.Run(s.name(), func(t *testing.T) {
			t.Parallel()
			s.run(t, name+".pml")
		})
	}
}

func (s scenario) run(t *testing.T, file string) {
	search := newSearch(t, file, s)
	result := search.run(t)
	if err := result.compare(s); err != nil {
		t.Fatalf("%v\n%s\n%s", err, result.output, search.trace(t))
	}
	t.Logf("%d states in %.1f s of processor time", result.states(), search.processorTime.Seconds())
	if *showTrace {
		t.Log(search.trace(t))
	}
}

var ruleUse = regexp.MustCompile(`RULE\(([A-Z]\w*)\)`)

// rulesOf returns the rules that a model can switch off. The names of all its files start with the model's name.
func rulesOf(t *testing.T, name string) []string {
	files, err := filepath.Glob(name + "*.pml")
	testutil.Must(t, err)
	var rules []string
	for _, file := range files {
		source, err := os.ReadFile(file)
		testutil.Must(t, err)
		for _, match := range ruleUse.FindAllStringSubmatch(string(source), -1) {
			rules = append(rules, match[1])
		}
	}
	slices.Sort(rules)
	return slices.Compact(rules)
}

// defines returns the scenario as flags for Spin's preprocessor.
func (s scenario) defines() []string {
	var flags []string
	for bound := range strings.FieldsSeq(s.bounds) {
		flags = append(flags, "-D"+bound)
	}
	if s.without != "" {
		flags = append(flags, "-DWITHOUT="+s.without)
	}
	return flags
}
