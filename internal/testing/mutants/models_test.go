package mutants

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

var (
	ruleInModel  = regexp.MustCompile(`RULE\(([A-Z]\w*)\)`)
	ruleOfMutant = regexp.MustCompile(`^([A-Z]\w*): `)
)

// A model shows that a rule is necessary. The mutant of the same name shows that the code has the rule, and that a test checks it.
func TestModelsAndMutantsNameTheSameRules(t *testing.T) {
	inModels := rulesOfModels(t)
	inMutants := rulesOfMutants()
	if len(inModels) == 0 {
		t.Fatal("internal/testing/models has no rules")
	}
	for rule, file := range inModels {
		if !inMutants[rule] {
			t.Errorf("%s has the rule %s; add a mutant whose description starts with %q", file, rule, rule+": ")
		}
	}
	for rule := range inMutants {
		if inModels[rule] == "" {
			t.Errorf("a mutant names the rule %s; add RULE(%[1]s) to a model, or remove the name", rule)
		}
	}
}

// rulesOfModels returns a file for each rule that a model can switch off.
func rulesOfModels(t *testing.T) map[string]string {
	files, err := filepath.Glob(filepath.Join(root, "internal/testing/models/*.pml"))
	testutil.Must(t, err)
	rules := map[string]string{}
	for _, file := range files {
		if filepath.Base(file) == "invariant.pml" { // It only defines the macro.
			continue
		}
		source, err := os.ReadFile(file)
		testutil.Must(t, err)
		for _, match := range ruleInModel.FindAllStringSubmatch(string(source), -1) {
			rules[match[1]] = filepath.Base(file)
		}
	}
	return rules
}

func rulesOfMutants() map[string]bool {
	rules := map[string]bool{}
	for _, g := range groups {
		for _, m := range g.mutants {
			if match := ruleOfMutant.FindStringSubmatch(m.rule); match != nil {
				rules[match[1]] = true
			}
		}
	}
	return rules
}
